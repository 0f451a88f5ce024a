//! Prints the hostile cases that the tests run against the sandbox:
//! `cargo run -p quorate-hostile --example list`.
#![expect(clippy::print_stdout, reason = "the list is this program's output")]

use quorate_hostile::{case::Expectation, corpus};

fn main() {
    for category in corpus::CATEGORIES {
        println!("{}", category.title);
        for case in (category.cases)() {
            let expectation = match case.expectation {
                Expectation::Refused { .. } => "refused",
                Expectation::Contained { .. } => "contained",
            };
            println!("  {}: {expectation}", case.name);
        }
    }
}
