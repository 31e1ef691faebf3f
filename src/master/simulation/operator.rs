//! An operator who runs the commands that status prints, and knows no others.

use super::seat::Seat;
use crate::downtime::host::Host as _;
use crate::status::findings::findings;
use quorate_base::code::Code;

/// Follows one of the remedies that status shows on this master.
pub(super) async fn attend(seat: &Seat) {
    let Some(status) = seat.with(|machine| machine.status.clone().filter(|_| !machine.stopping)) else { return };
    let mut commands = Vec::new();
    for finding in findings(&status, seat.world.now()) {
        let quoted = finding.remedy.split('\'').filter_map(|text| text.strip_prefix("quorate "));
        commands
            .extend(quoted.map(str::to_owned).filter(|it| it.starts_with("turn release") || it == "maintenance end"));
    }
    let commands: Vec<&str> = commands.iter().map(String::as_str).collect();
    let Some(command) = seat.world.with(|state| state.chance.one_of(&commands)) else { return };
    let outcome = match command.split(' ').collect::<Vec<_>>()[..] {
        ["turn", "release", holder, "--yes"] => seat.absence().release(&holder.parse().unwrap(), false).await.map(drop),
        _ => seat.end_maintenance(),
    };
    seat.tell(format_args!("'quorate {command}': {outcome:?}"));
}

/// Follows those remedies of this master's status that free space, or that deliver from the workstation.
pub(super) fn repair(seat: &Seat) {
    let Some(status) = seat.with(|machine| machine.status.clone()) else { return };
    let world = &seat.world;
    for finding in findings(&status, world.now()) {
        let text = format!("{}; {}", finding.why, finding.remedy);
        if finding.code == Code::DiskFull {
            seat.change(|machine| machine.work.disk_full = false);
        } else if text.contains("delete what is not needed") {
            world.change(|state| state.database.has_data = false);
        } else if text.contains("'quorate apply") {
            seat.change(|machine| (machine.host.bundle, machine.news) = (machine.work.expired, true));
            world.drop_manifest(seat.me, &world.with(|state| state.newest.clone()).unwrap().1);
        } else {
            continue;
        }
        seat.tell(format_args!("the operator follows: {text}"));
    }
}
