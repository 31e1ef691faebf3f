//! Prints the effects and risks of a new manifest.

use quorate_base::sayln;
use quorate_model::manifest::Manifest;
use quorate_model::manifest::change::Effect;

pub fn print(before: &Manifest, after: &Manifest, effects: &[Effect]) {
    sayln!("cluster '{}', generation {} -> {}", after.name, before.generation, after.generation);
    print_effects(effects);
}

pub fn print_effects(effects: &[Effect]) {
    if effects.is_empty() {
        sayln!("nothing changes for the cluster");
    }
    for (number, effect) in (1..).zip(effects) {
        sayln!("\n{number}. {}: {}", effect.part, effect.what);
        sayln!("   then: {}", effect.then);
        if let Some(risk) = &effect.risk {
            sayln!("   risk: {risk}");
        }
    }
}
