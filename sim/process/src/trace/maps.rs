//! The real memory map of a process. The fields of a line are those of proc_pid_maps(5).

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;

use nix::libc;

use super::Tracee;

thread_local! {
    /// In a branch of a run: the inode and the name of the original of each copied file, by the copy's inode.
    static ORIGINALS: RefCell<BTreeMap<u64, (u64, String)>> = const { RefCell::new(BTreeMap::new()) };
}

/// Lets the regions of a copy in memory show its original.
pub(super) fn alias_inode(copy: u64, original: u64, name: &str) {
    ORIGINALS.with_borrow_mut(|originals| originals.insert(copy, (original, name.to_owned())));
}

/// Adjacent pages with the same rights and the same source.
pub(crate) struct Region {
    pub(crate) addresses: Range<u64>,
    /// Four letters, such as `rw-s`.
    pub(crate) rights: String,
    /// The position of its first byte in its file.
    pub(crate) offset: u64,
    pub(crate) inode: u64,
    /// A path of the host, a label such as `[stack]`, or nothing.
    pub(crate) name: String,
}

impl Region {
    pub(super) fn parse(line: &str) -> Option<Self> {
        let hexadecimal = |digits| u64::from_str_radix(digits, 16).ok();
        let fields = Vec::from_iter(line.splitn(6, ' '));
        let [addresses, rights, offset, _device, inode, name] = fields[..] else { return None };
        let (start, end) = addresses.split_once('-')?;
        Some(Self {
            addresses: hexadecimal(start)?..hexadecimal(end)?,
            rights: rights.to_owned(),
            offset: hexadecimal(offset)?,
            inode: inode.parse().ok()?,
            name: name.trim_start().to_owned(),
        })
    }

    fn with_original(mut self) -> Self {
        let original = ORIGINALS.with_borrow(|originals| originals.get(&self.inode).cloned());
        // A file of the host may have the same number.
        if let Some(original) = original.filter(|_| self.is_of_supervisor()) {
            (self.inode, self.name) = original;
        }
        self
    }

    fn continues(&self, earlier: &Self) -> bool {
        self.addresses.start == earlier.addresses.end
            && (&self.rights, self.inode, &self.name) == (&earlier.rights, earlier.inode, &earlier.name)
            && (self.inode == 0 || self.offset == earlier.offset_of(earlier.addresses.end))
    }

    /// Its rights, as `mprotect` takes them.
    pub(crate) fn protection(&self) -> i32 {
        let flag = |letter, flag| if self.rights.contains(letter) { flag } else { 0 };
        flag('r', libc::PROT_READ) | flag('w', libc::PROT_WRITE) | flag('x', libc::PROT_EXEC)
    }

    pub(crate) fn allows(&self, access: i32) -> bool {
        self.protection() & access == access
    }

    pub(crate) fn is_shared(&self) -> bool {
        self.rights.ends_with('s')
    }

    /// Whether its file comes from `memfd_create`. Only the supervisor makes such files.
    pub(crate) fn is_of_supervisor(&self) -> bool {
        self.name.starts_with("/memfd:")
    }

    /// The position in its file of one of its addresses.
    pub(crate) fn offset_of(&self, address: u64) -> u64 {
        self.offset + (address - self.addresses.start)
    }

    /// The address at which it shows a position of its file.
    pub(crate) fn address_of(&self, offset: u64) -> Option<u64> {
        let address = self.addresses.start + offset.checked_sub(self.offset)?;
        self.addresses.contains(&address).then_some(address)
    }
}

impl Tracee {
    /// The regions of its process, in the order of their addresses. A dead process has none.
    pub(crate) fn regions(&self) -> Vec<Region> {
        let text = fs::read(self.proc_entry("maps")).unwrap_or_default();
        String::from_utf8_lossy(&text).lines().filter_map(Region::parse).map(Region::with_original).collect()
    }

    /// The regions as a guest may see them. Kernels differ in which neighbours they merge, so all are merged.
    pub(crate) fn shown_regions(&self) -> Vec<Region> {
        let mut shown: Vec<Region> = Vec::new();
        // Only some kernels have this page.
        for region in self.regions().into_iter().filter(|region| region.name != "[vsyscall]") {
            match shown.last_mut() {
                Some(last) if region.continues(last) => last.addresses.end = region.addresses.end,
                _ => shown.push(region),
            }
        }
        shown
    }
}
