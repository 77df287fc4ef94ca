//! Root and the other accounts of a machine without an image.

use super::{IDLE, printed, run, scenario, texts};
use crate::binaries::has;

#[test]
fn server_may_be_root_and_has_a_partition_for_its_data() {
    let Some(dir) = scenario("root", "") else { return };
    let script = "import os, time
try: os.setxattr('.', 'trusted.id', b'7'); os.nice(-5); print('>', 'privileged')
except PermissionError: print('>', 'plain')
print('>', os.getuid(), os.path.ismount('/data'), ' /data ' in open('/proc/mounts').read())
time.sleep(99)";
    dir.write("who.py", script);
    let service = "[service.s]\ncommand = 'python3 -S who.py'\n";
    assert_eq!(texts(&printed(&dir, service, "s-1")), ["plain", "1000 True True"]);
    let of_root = format!("{service}user = 'root'");
    assert_eq!(texts(&printed(&dir, &of_root, "s-1")), ["privileged", "0 True True"]);
    run(&dir, "[test]\nuser = 'root'\nrun = \"sh -c 'test $(id -u) = 0'\"").exits(0);
    has(&run(&dir, &format!("{IDLE}user = '7:7'")).exits(2).err, &["a user is a name"]);
}

/// Every Linux has the system account `bin`.
#[test]
fn service_that_names_its_user_has_the_accounts_of_packages() {
    let Some(dir) = scenario("accounts", "") else { return };
    dir.write("who.sh", "echo '>' $(id -un) $(id -u) $(id -u bin 2>/dev/null || echo none); sleep 99");
    let files = "files.'conf/key' = 'secret'";
    dir.write("drop.sh", "su bin -c 'cat conf/key && touch conf/new' >/dev/null && echo '>' read; sleep 99");
    let service = format!("[service.s]\ncommand = 'sh drop.sh'\nuser = 'root'\n{files}");
    assert_eq!(texts(&printed(&dir, &service, "s-1")), ["read"]);
    for (user, line) in
        [("", "guest 1000 none"), ("user = 'root'", "root 0 1000"), ("user = 'chat'", "chat 1000 1000")]
    {
        let service = format!("[service.s]\ncommand = 'sh who.sh'\n{user}");
        assert_eq!(texts(&printed(&dir, &service, "s-1")), [line]);
    }
}

/// The same lines hold on the real kernel.
const JAILED: &str = "import os, time
os.makedirs('jail/inner')
open('jail/own', 'w').close()
os.symlink('/own', 'jail/inner/link')
os.chroot('jail')
try: os.getcwd()
except FileNotFoundError: print('>', 'outside')
os.chdir('/../inner')
if os.fork() == 0: os._exit(os.path.exists('/etc'))
print('>', os.getcwd(), *sorted(os.listdir('../..')), os.path.isfile('link'), os.wait()[1])
os.chdir('..')
print('>', os.getcwd())
time.sleep(99)";

#[test]
fn root_can_confine_itself_and_its_children_to_a_folder() {
    let Some(dir) = scenario("jail", "") else { return };
    dir.write("jail.py", JAILED);
    let service = "[service.s]\ncommand = 'python3 -S jail.py'\nuser = 'root'";
    assert_eq!(texts(&printed(&dir, service, "s-1")), ["outside", "/inner inner own True 0", "/"]);
}
