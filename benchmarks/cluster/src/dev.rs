//! Measures the time from saving a source file to the first answer of the new code in `quorate dev`.
//!
//! All measured work runs in the program that `QUORATE_BINARY` names, so this benchmark may be a debug build.

use crate::{
    figures::{log_progress, percentile},
    table::Table,
};
use clap::Args;
use quorate_client::Outcome;
use quorate_end_to_end::{DevLoop, quorate_in};
use std::{
    fs,
    path::Path,
    time::{Duration, Instant, UNIX_EPOCH},
};

const LANGUAGES: [&str; 4] = ["ts", "rust", "go", "python"];
const PHASES: [&str; 3] = ["build", "upload", "activate"];
/// Every template rejects this command with the code `NEGATIVE`.
const COMMAND: &str = r#"{"method":"add","args":{"name":"a","amount":-1}}"#;

#[derive(Args)]
pub(crate) struct Arguments {
    /// Languages whose typed templates are measured
    #[arg(long, value_delimiter = ',', value_parser = LANGUAGES, default_values = LANGUAGES)]
    lang: Vec<String>,
    /// Number of saves per language
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u16).range(1..))]
    saves: u16,
}

/// The durations of one save: the total, each of [`PHASES`], and the remainder.
type Sample = [Duration; 5];

pub(crate) async fn run(arguments: &Arguments) {
    let head = ["language", "", "total", "build", "upload", "activate", "other"];
    let mut table = Table::new("Seconds until the first answer of the new code", &head);
    for language in &arguments.lang {
        let (first, saves) = measure(language, arguments.saves).await;
        for (name, samples, percent) in
            [("first start", &[first][..], 100), ("save, median", &saves, 50), ("save, maximum", &saves, 100)]
        {
            let cells = (0..first.len()).map(|column| {
                let values: Vec<_> = samples.iter().map(|sample| sample[column]).collect();
                format!("{:.2}", percentile(&values, percent).as_secs_f64())
            });
            table.row([language.clone(), name.to_owned()].into_iter().chain(cells));
        }
    }
    table.print();
}

async fn measure(language: &str, saves: u16) -> (Sample, Vec<Sample>) {
    let root = tempfile::tempdir().expect("a temporary directory");
    let mut new = vec!["plugin", "new", "bench", "--typed", "--lang", language, "--output=json"];
    if language == "rust" {
        new.extend(["--sdk", concat!(env!("CARGO_MANIFEST_DIR"), "/../../guest-sdk/rust")]);
    }
    let created = quorate_in(root.path(), "127.0.0.1:1", &new, "");
    assert_eq!(created.code, 0, "{created:?}");
    let source = root.path().join(created.json()["source"].as_str().expect("a path"));
    let template = fs::read_to_string(&source).expect("the template's source");

    let (started, marker) = (Instant::now(), save(&source, &template, 0));
    let mut dev = DevLoop::start(&root.path().join("bench"), &["--client=../client.ts"], &[]).await;
    let first = first_answer(&mut dev, started, &marker).await;
    let mut samples = Vec::new();
    for number in 1..=saves {
        let (started, marker) = (Instant::now(), save(&source, &template, number));
        let sample = first_answer(&mut dev, started, &marker).await;
        log_progress(&format!("{language}, save {number} of {saves}: {:.2?}", sample[0]));
        samples.push(sample);
    }
    dev.interrupt().await;
    (first, samples)
}

/// Saves the source file with a marker appended to the rejection code, and returns the marker. The marker is
/// unique, so that no earlier build is reused. Its length varies, so that static data moves as it does in
/// real edits.
fn save(source: &Path, template: &str, number: u16) -> String {
    let now = UNIX_EPOCH.elapsed().expect("the clock is set").as_millis();
    let marker = format!("{now}{}", "0".repeat(usize::from(number) * 11 % 40));
    let edited = ["NEGATIVE", "Negative"]
        .iter()
        .fold(template.to_owned(), |text, code| text.replace(code, &format!("{code}{marker}")));
    fs::write(source, edited).expect("the source is writable");
    marker
}

async fn first_answer(dev: &mut DevLoop, started: Instant, marker: &str) -> Sample {
    let event = dev.expect_outcome("deployed").await;
    let outcome = dev.client.submit("dev/bench", COMMAND).await.expect("the group runs").outcome;
    let total = started.elapsed();
    let is_new =
        matches!(&outcome, Outcome::Rejection(code) if String::from_utf8_lossy(code).contains(marker));
    assert!(is_new, "the answer is not from the new code: {outcome:?}");
    let [build, upload, activate] =
        PHASES.map(|phase| Duration::from_millis(event["elapsed_ms"][phase].as_u64().expect("a duration")));
    [total, build, upload, activate, total.saturating_sub(build + upload + activate)]
}
