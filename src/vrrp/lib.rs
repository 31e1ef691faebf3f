//! The virtual router that holds the VIP: RFC 9568 (VRRPv3), RFC 3768 (VRRPv2), and what keeps two hosts from answering
//! for one address.
//!
//! It may use only `base`, so that the daemon links no async runtime, etcd, D-Bus or YAML. The master's `vip` writes its
//! configuration.
//!
//! | file | what |
//! |---|---|
//! | [`time`], [`packet`], [`machine`], [`announce`] | the protocol, without I/O |
//! | [`config`], [`state`], [`counters`] | the documents between reconciler and daemon |
//! | [`arguments`] | its command line, from which `quorate man` makes the manual page |
//! | [`driver`] | the daemon's loop, over [`links`] and [`router`] |
//! | [`source`] | which address a router sends from |
//! | [`fence`], [`renewal`] | the kernel lease that lets go of the VIP when the daemon cannot |
//! | [`departure`], [`departures`], [`inet_diag`] | the clients of an address that is let go, and when they are reset |
//! | [`pace`], [`admission`] | the rate at which clients return after a takeover |
//! | [`lull`] | the moment of a planned hand-over |
//! | [`client_list`], [`tickle`], [`client_news`], [`client_worker`] | the clients of an Active that vanishes, and how its successor makes them find out |
//! | [`conflict`], [`conflict_worker`] | other hosts that answer for a virtual address |
//! | [`firewall`] | who may connect to the ports that the manifest guards |
//! | [`health`] | whether this master is fit to hold the VIP |
//! | [`socket`], [`netlink`], [`nft`], [`address`] | the kernel |
//! | [`address_worker`], [`lease`], [`watch`], [`reporter`], [`fact`] | the threads beside the loop, and how they talk |
//! | [`shedding`] | resets the clients of a failing API server |
//! | [`process`], [`rescue`], [`reload`] | scheduling and locked memory; leaving a stuck processor; `ExecReload=` |
//! | [`claim`] | one daemon per host |
//! | [`recording`] | records the routers' events, and replays them |
//! | [`release`], [`guard`] | the work that is left when the daemon dies, and the process that does it at once |
//!
//! Codes such as R13 refer to tests/rules/vrrp.md.
//!
//! Invariants: a datagram that fails a check changes no state and no timer. The loop waits for nothing but epoll. The
//! VIP has one writer, this daemon. `unsafe` is in [`socket`] and [`process`] alone.

#![cfg_attr(not(test), warn(clippy::print_stdout, clippy::print_stderr))]

pub mod address;
pub mod address_worker;
pub mod admission;
pub mod announce;
pub mod arguments;
pub mod claim;
pub mod client_list;
pub mod client_news;
pub mod client_worker;
pub mod config;
pub mod conflict;
pub mod conflict_worker;
pub mod counters;
pub mod departure;
pub mod departures;
pub mod driver;
pub mod fact;
pub mod fence;
pub mod firewall;
pub mod guard;
pub mod health;
pub mod inet_diag;
pub mod lease;
pub mod links;
pub mod lull;
pub mod machine;
pub mod netlink;
pub mod nft;
pub mod pace;
pub mod packet;
pub mod process;
pub mod recording;
pub mod release;
pub mod reload;
pub mod renewal;
pub mod reporter;
pub mod rescue;
pub mod router;
pub mod shedding;
pub mod socket;
pub mod source;
pub mod state;
pub mod tickle;
pub mod time;
pub mod watch;
