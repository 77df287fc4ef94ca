//! The crate `redb`, unchanged, on the simulated disk. Each node counts in a database of its own.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use redb::{Database, ReadableTable as _, StorageBackend, TableDefinition};
use seedbed::fs::OpenOptions;
use seedbed::fs::blocking::{self, File};
use seedbed::time::sleep;
use seedbed::{Node, States, Testbed};

const COUNTER: TableDefinition<'_, (), u64> = TableDefinition::new("counter");

#[derive(Debug)]
struct Backend(File);

impl StorageBackend for Backend {
    fn len(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn read(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.0.read_exact_at(buffer, offset)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.0.sync_data()
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.0.write_all_at(data, offset)
    }
}

/// The nodes, and the property that no commit is lost.
pub fn cluster(bed: &mut Testbed) {
    bed.strict();
    bed.servers(async |node| count(node).await.inspect_err(|_| seedbed::sometimes("redb-error")));
    let highest = RefCell::new(BTreeMap::new());
    bed.always("no count goes back", move |states: &States<u64>| {
        states.iter().all(|(node, count)| highest.borrow_mut().insert(*node, **count) <= Some(**count))
    });
}

fn open(path: &str) -> Result<Database, redb::Error> {
    let file = OpenOptions::new().read(true).write(true).create(true).open_blocking(path)?;
    Ok(Database::builder().create_with_backend(Backend(file))?)
}

async fn count(node: Node) -> Result<(), redb::Error> {
    // redb cannot open a file whose creation has failed midway. So the file gets its name only once it is whole.
    if !blocking::try_exists("store")? {
        blocking::write("new", "")?;
        drop(open("new")?);
        blocking::rename("new", "store")?;
    }
    File::open("/")?.sync_all()?;
    let database = open("store")?;
    loop {
        let transaction = database.begin_write()?;
        let mut table = transaction.open_table(COUNTER)?;
        let count = table.get(())?.map_or(0, |count| count.value()) + 1;
        table.insert((), count)?;
        drop(table);
        transaction.commit()?;
        node.publish(count);
        sleep(Duration::from_millis(100)).await;
    }
}
