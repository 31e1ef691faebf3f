//! Packets of a stranger on the link, and their cost.

use crate::lab::{Lab, on_wires, router};
use crate::wait::until_true;
use nix::sys::signal::{Signal, kill};
use quorate_base::ident::Vrid;
use quorate_vrrp::machine::State;
use quorate_vrrp::packet::{ChecksumForm, Discard, Family, GROUP_V4, LONGEST, Outgoing, Version};
use quorate_vrrp::socket::FrameSocket;
use quorate_vrrp::time::Interval;
use serde_json::json;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::os::unix::process::ExitStatusExt;
use std::process::Command;
use std::time::{Duration, Instant};

/// Returns a whole frame with an advertisement in another router's name.
fn forged(source: Ipv4Addr, priority: u8, centiseconds: u16) -> Vec<u8> {
    let addresses = [crate::lab::VIP.parse().unwrap()];
    let outgoing = Outgoing {
        version: Version::V3,
        vrid: Vrid::try_from(51).unwrap(),
        priority,
        interval: Interval::try_from(centiseconds).unwrap(),
        checksum: ChecksumForm::MessageOnly,
        addresses: &addresses,
        source: source.into(),
        destination: Family::V4.group(),
    };
    let mut buffer = [0; LONGEST];
    let message = outgoing.encode(&mut buffer);
    let total = u16::try_from(20 + message.len()).unwrap().to_be_bytes();
    let mut header = vec![0x45, 0xc0, total[0], total[1], 0, 0, 0x40, 0, 255, 112, 0, 0];
    header.extend(source.octets());
    header.extend(GROUP_V4.octets());
    let sum: u32 = header.chunks(2).map(|pair| u32::from(u16::from_be_bytes([pair[0], pair[1]]))).sum();
    let sum = !u16::try_from((sum & 0xffff) + (sum >> 16)).unwrap();
    header[10..12].copy_from_slice(&sum.to_be_bytes());
    let ethernet = [1, 0, 0x5e, 0, 0, 18, 2, 0, 0, 0, 0, 0x66, 8, 0];
    [&ethernet[..], &header, message].concat()
}

/// Runs `body` on the last host, with a socket for whole frames.
fn stranger(lab: &Lab, body: impl FnOnce(FrameSocket) + Send) {
    let host = lab.hosts.last().unwrap();
    host.wire.namespace.within(|| {
        let index = nix::net::if_::if_nametoindex("eth0").unwrap();
        body(FrameSocket::open(index).unwrap());
    });
}

/// Makes two masters that agree, and a third host without a daemon.
fn two_and_a_stranger() -> (Lab, usize) {
    let mut lab = Lab::new(3);
    for at in [0, 1] {
        lab.hosts[at].configure(&[router(254 - u8::try_from(at).unwrap(), &json!({}))]);
        lab.hosts[at].start();
    }
    let active = lab.settled();
    (lab, active)
}

#[test]
fn one_frame_with_an_interval_of_40_seconds_delays_no_takeover() {
    on_wires(|| {
        let (mut lab, active) = two_and_a_stranger();
        // In the Active's name, and as a stranger that a Backup would heed.
        for source in [lab.hosts[active].wire.v4, Ipv4Addr::new(10, 77, 0, 3)] {
            stranger(&lab, |socket| socket.send(&forged(source, 254, 4095)).unwrap());
        }
        std::thread::sleep(Duration::from_millis(20));
        lab.hosts[active].kill_with_guardian();
        let begin = Instant::now();
        lab.hosts[1 - active].comes_to(State::Active);
        assert!(begin.elapsed() < Duration::from_secs(10), "three intervals are 0.3 s, not 123 s");
    });
}

/// Returns what the unit of the daemon sets for `key`.
fn unit(key: &str) -> String {
    let text =
        std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../units/quorate-vrrpd.service")).unwrap();
    text.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('=')).unwrap().to_owned()
}

/// Returns a tenth of the unit's real-time limit, so that a short flood can reach it. prlimit(1) counts microseconds.
fn real_time_limit() -> String {
    let seconds: u64 = unit("LimitRTTIME").strip_suffix('s').unwrap().parse().unwrap();
    format!("--rttime={0}:{0}", seconds * 100_000)
}

/// Returns policy and priority of a process, by proc_pid_stat(5): the 41st and the 40th field.
fn scheduling(pid: nix::unistd::Pid) -> (String, String) {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
    let fields: Vec<&str> = stat.rsplit_once(')').unwrap().1.split_whitespace().collect();
    (fields[38].to_owned(), fields[37].to_owned())
}

/// At most that many frames are sent, in at most that many seconds.
const FLOOD: (u64, u64) = (600_000, 3);
/// Fewer are none. On a busy machine they take longer, since the daemons come before the stranger.
const LEAST: (u64, u64) = (20_000, 30);

#[test]
fn a_flood_kills_no_daemon_and_is_not_answered_frame_by_frame() {
    on_wires(|| {
        let (lab, active) = two_and_a_stranger();
        assert_eq!(unit("CPUSchedulingPolicy"), "fifo");
        for host in &lab.hosts[..2] {
            let (policy, priority) = scheduling(host.pid());
            assert_eq!((policy.as_str(), priority), ("1", unit("CPUSchedulingPriority")), "it runs as its unit has it");
            let pid = host.pid().to_string();
            assert!(Command::new("prlimit").args(["--pid", &pid, &real_time_limit()]).status().unwrap().success());
        }
        // The limit is one: who never rests is killed by it. The processor time ends it where it is not.
        let mut restless = Command::new("prlimit");
        restless.args([&real_time_limit(), "--cpu=20:20", "chrt", "--fifo", "1", "sh", "-c", "while :; do :; done"]);
        let ended = restless.status().unwrap();
        assert_eq!(ended.signal(), Some(Signal::SIGKILL as i32), "{ended:?}");

        let seen = |at: usize| lab.hosts[at].router().unwrap();
        let before = [seen(0), seen(1)];
        for priority in [0, 1] {
            let (sent_before, mut flooded) = (seen(active).counters.sent, 0_u64);
            let begin = Instant::now();
            stranger(&lab, |socket| {
                let frame = forged(Ipv4Addr::new(10, 77, 0, 3), priority, 10);
                let goes_on = |flooded: u64, (frames, seconds): (u64, u64)| {
                    flooded <= frames && begin.elapsed() < Duration::from_secs(seconds)
                };
                while goes_on(flooded, FLOOD) || goes_on(flooded, LEAST) {
                    flooded += u64::from(socket.send(&frame).is_ok());
                }
            });
            let intervals = u64::try_from(begin.elapsed().as_millis() / 100).unwrap() + 30;
            assert!(flooded > LEAST.0, "{flooded} frames are no flood");
            let answers = seen(active).counters.sent.saturating_sub(sent_before);
            assert!(answers <= intervals * 12, "{answers} advertisements for {flooded} frames");
        }
        for host in &lab.hosts[..2] {
            assert!(kill(host.pid(), None::<Signal>).is_ok(), "it lives");
        }
        assert_eq!(lab.settled(), active, "the VIP stays where it was");
        for (at, before) in before.iter().enumerate() {
            assert_eq!(seen(at).transitions, before.transitions, "m{} went nowhere in between", at + 1);
            let addresses = lab.hosts[at].sh("ip -o addr show dev eth0");
            assert_eq!(addresses.contains(crate::lab::VIP), at == active, "{addresses}");
        }
    });
}

/// keepalived sends so by unicast over IPv6 where `unicast_ttl` is not set.
#[test]
fn a_unicast_peer_below_the_ttl_rule_is_counted_and_the_log_says_what_it_has_to_set() {
    on_wires(|| {
        let mut lab = Lab::new(2);
        lab.hosts[0].sh("ip addr add fd00:77::1/64 dev eth0 nodad");
        let addresses = ["fe80::70:33", "fd00:77::100"];
        let transport = json!({ "unicast": { "source": "fd00:77::1", "peers": ["fd00:77::2"] } });
        lab.hosts[0].configure(&[router(253, &json!({ "transport": transport, "addresses": addresses }))]);
        lab.hosts[0].start();
        let (source, destination) =
            ("fd00:77::2".parse::<Ipv6Addr>().unwrap(), "fd00:77::1".parse::<Ipv6Addr>().unwrap());
        let addresses = addresses.map(|address| address.parse().unwrap());
        let outgoing = Outgoing {
            version: Version::V3,
            vrid: Vrid::try_from(51).unwrap(),
            priority: 254,
            interval: Interval::try_from(10).unwrap(),
            checksum: ChecksumForm::PseudoHeader,
            addresses: &addresses,
            source: source.into(),
            destination: destination.into(),
        };
        let mut buffer = [0; LONGEST];
        let message = outgoing.encode(&mut buffer);
        let length = u16::try_from(message.len()).unwrap().to_be_bytes();
        let to = lab.hosts[0].wire.mac();
        let frame = |ttl: u8| {
            let header = [0x6c, 0, 0, 0, length[0], length[1], 112, ttl];
            let ethernet = [&to[..], &[2, 0, 0, 0, 0, 0x66, 0x86, 0xdd]].concat();
            [&ethernet[..], &header, &source.octets(), &destination.octets(), message].concat()
        };
        stranger(&lab, |socket| socket.send(&frame(64)).unwrap());
        until_true("the discard to be counted", || {
            lab.hosts[0].router().is_some_and(|router| router.counters.discards.contains_key(&Discard::Ttl))
        });
        until_true("the remedy in the log", || lab.hosts[0].log().contains("unicast_ttl 255"));
        stranger(&lab, |socket| socket.send(&frame(255)).unwrap());
        until_true("the next one to be heard", || {
            lab.hosts[0].router().is_some_and(|router| router.counters.received == 1)
        });
    });
}
