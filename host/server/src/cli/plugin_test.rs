//! Implements `quorate plugin test`, which runs a test script against a component.

use super::{
    failure::Failure,
    lines,
    local_plugin::{COMPONENT_BYTES_MAX, spinner, trial_engine},
    output::{Output, note},
    plugin_lines::PluginLines,
    report::{StepLines, TestReport},
};
use crate::quotes::quotes_remedy;
use clap::Args;
use quorate_api::ApiError;
use quorate_proto::reason;
use quorate_replica::ports::GroupLimits;
use quorate_runtime::RequestError;
use quorate_script::{PluginUnderTest, Script, ScriptError, StepLog, Summary, run_and_log, run_resharding};
use quorate_types::Partitioning;
use std::path::PathBuf;

/// The arguments of `quorate plugin test`.
#[derive(Args, Debug)]
pub(crate) struct PluginTestArguments {
    /// The WebAssembly component file.
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// The test script: a TOML file of test cases, with steps and expected results.
    #[arg(default_value = "tests.toml", value_name = "SCRIPT")]
    pub(crate) script: PathBuf,
    /// Also run each case in a sharded group whose key ranges split and merge, and compare the results with
    /// those of a single range.
    #[arg(long)]
    pub(crate) resharding: bool,
    /// With --resharding: do not test groups that are sharded by key hash, for a plugin that does not support
    /// them.
    #[arg(long, requires = "resharding")]
    pub(crate) ordered_only: bool,
}

/// The maximum size of a test script.
const SCRIPT_BYTES_MAX: usize = 16 << 20;

/// Runs `quorate plugin test`.
pub(super) fn run(arguments: &PluginTestArguments, output: Output) -> Result<(), Failure> {
    let bytes = lines::read_whole(&arguments.file, COMPONENT_BYTES_MAX)?;
    let script = lines::read_text(&arguments.script, SCRIPT_BYTES_MAX)?;
    let script = Script::parse(&script).map_err(|error| {
        let message = format!("{} is not a valid test script: {error}", arguments.script.display());
        let remedy = match &error {
            ScriptError::Syntax(syntax) => quotes_remedy(&script, syntax),
            ScriptError::Step { .. } | ScriptError::Empty => None,
        };
        Failure::new(reason::INVALID_ARGUMENT, message)
            .remedy(remedy.unwrap_or("see docs/plugins/testing.md for the format"))
    })?;
    let spinner = spinner();
    spinner.set_message("compiling and testing");
    let engine = trial_engine()?;
    let compiled = engine.compile(&bytes);
    let plugin = compiled.map_err(|refusal| Failure::from(ApiError::from(RequestError::from(refusal))))?;
    let digest = plugin.checked().digest;
    let mut limits = GroupLimits::default();
    if quorate_machine::requests_timer_retries(&bytes) {
        limits.timer_retry_ms_max = GroupLimits::REQUESTED_TIMER_RETRY_MS;
    }
    let subject = PluginUnderTest { plugin, digest, limits };
    if arguments.resharding {
        require_resharding(&subject, &script).inspect_err(|_| spinner.finish_and_clear())?;
    }
    let mut logs = Vec::new();
    let outcome = run_and_log(&subject, &script, &mut |log: StepLog| {
        let mut lines = PluginLines::default();
        lines.add(&log.lines);
        if output.is_json() {
            logs.push(StepLines { case: log.case, step: log.step, lines });
        } else if let Some(text) = lines.render(&log.heading()) {
            spinner.suspend(|| note(&text));
        }
    });
    let outcome = outcome.and_then(|summary| {
        let partitionings: &[_] = if arguments.ordered_only {
            &[Partitioning::Ordered]
        } else {
            &[Partitioning::Ordered, Partitioning::Hashed]
        };
        let slices = arguments.resharding.then(|| run_resharding(&subject, &script, partitionings));
        Ok((summary, slices.transpose()?))
    });
    spinner.finish_and_clear();
    let (Summary { cases, steps, fuel }, slices) = outcome.map_err(|failures| {
        let all: Vec<String> = failures.iter().map(ToString::to_string).collect();
        let message = format!("{} of {} cases failed:\n{}", all.len(), script.cases.len(), all.join("\n"));
        Failure::new(reason::PLUGIN_TEST_FAILED, message).remedy("fix the plugin or the script")
    })?;
    output.print(&TestReport { file: arguments.file.clone(), cases, steps, fuel, slices, logs })
}

fn require_resharding(subject: &PluginUnderTest, script: &Script) -> Result<(), Failure> {
    if !subject.plugin.reshards() {
        return Err(Failure::new(reason::PLUGIN_TEST_FAILED, "the plugin does not export `resharding`")
            .remedy("implement `release` and `adopt`, or give a typed method a routing key; see docs/plugins/resharding.md"));
    }
    if !script.cases.iter().any(|case| case.resharding) {
        return Err(Failure::new(reason::INVALID_ARGUMENT, "every case has `resharding = false`")
            .remedy("add a case without that setting, or omit --resharding"));
    }
    Ok(())
}
