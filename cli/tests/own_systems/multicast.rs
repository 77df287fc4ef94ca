//! Datagrams to a group.

use super::{printed, scenario, texts};

/// Each replica greets the group once. The second does not hear itself, and the third has left.
const GREETER: &str = "import socket, sys, time
own, group = sys.argv[1], ('228.0.0.4', 45564)
request = socket.inet_aton(group[0]) + bytes(4)
member = socket.socket(type=socket.SOCK_DGRAM)
member.bind(group if own == '1' else ('', group[1]))
member.setsockopt(0, socket.IP_ADD_MEMBERSHIP, request)
if own == '2': member.setsockopt(0, socket.IP_MULTICAST_LOOP, 0)
if own == '3': member.setsockopt(0, socket.IP_DROP_MEMBERSHIP, request)
time.sleep(0.5)
member.sendto(own.encode(), group)
time.sleep(0.5)
heard = []
try:
    while True: heard.append(member.recvfrom(9, socket.MSG_DONTWAIT))
except BlockingIOError: print('>', 'heard', *sorted(f'{text.decode()}@{ip}' for text, (ip, _) in heard))
time.sleep(99)";

#[test]
fn multicast_reaches_the_members_that_no_partition_cuts_off() {
    let Some(dir) = scenario("multicast", "") else { return };
    dir.write("greet.py", GREETER);
    let service = "[service.s]\nreplicas = 3\ncommand = 'python3 -S greet.py {id}'";
    let cut = "fault = [{ kind = 'partition', groups = [['s-1'], ['s-2']], at = '0s', for = '1500ms' }]";
    for (fault, machine, line) in [
        ("", "s-1", "heard 1@10.0.0.1 2@10.0.0.2 3@10.0.0.3"),
        ("", "s-2", "heard 1@10.0.0.1 3@10.0.0.3"),
        ("", "s-3", "heard"),
        (cut, "s-2", "heard 3@10.0.0.3"),
    ] {
        assert_eq!(texts(&printed(&dir, &format!("{fault}\n{service}"), machine)), [line]);
    }
}
