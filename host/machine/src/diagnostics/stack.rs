//! Defines the frames of a stack, and selects those that a trap shows.

use super::FRAMES_MAX;
use std::{fmt, sync::Arc};

/// A trap shows at most this number of lines from the inner end of a stack, and from the outer end.
const INNER_LINES_MAX: usize = 16;
const OUTER_LINES_MAX: usize = 8;
/// The functions with which Rust, C and Go end a call. They say nothing about the cause. A name that ends with `::` is a
/// module.
const ABORTING: [&str; 16] = [
    "__rustc::",
    "abort",
    "core::panicking::",
    "panic_abort::",
    "runtime.abort",
    "runtime.fatal",
    "runtime.fatalpanic",
    "runtime.fatalthrow",
    "runtime.fatalthrow.func1",
    "runtime.gopanic",
    "runtime.systemstack",
    "runtime.throw",
    "std::alloc::",
    "std::panicking::",
    "std::process::abort",
    "std::sys::",
];

/// A function on a stack.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Frame {
    pub function: Arc<str>,
    /// The source file and line, in JavaScript and Python. A profile has the function's first line.
    pub source: Option<(Arc<str>, u32)>,
}

impl Frame {
    pub(super) fn named(function: impl Into<Arc<str>>) -> Self {
        Self { function: function.into(), source: None }
    }

    fn is_aborting(&self) -> bool {
        let is_match =
            |name: &&str| *self.function == **name || name.ends_with("::") && self.function.starts_with(name);
        self.source.is_none() && ABORTING.iter().any(is_match)
    }

    fn is_in_sdk(&self) -> bool {
        self.source.as_ref().is_some_and(|(file, _)| file.starts_with("quorate/"))
    }
}

impl fmt::Display for Frame {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.function)?;
        self.source.iter().try_for_each(|(file, line)| write!(out, " ({file}:{line})"))
    }
}

/// Which line an interpreter's frame reports.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Line {
    /// The line that is running.
    Current,
    /// The first line of the function, so that a profile has one frame for it.
    First,
}

/// Describes a stack, whose innermost frame comes first, with one line for each run of equal frames.
pub(super) fn lines(frames: &[Frame]) -> Vec<String> {
    let frames = &frames[frames.iter().take_while(|frame| frame.is_aborting()).count()..];
    // Of an interpreted SDK, only the functions that the author's code has called matter.
    let is_own = |frame: &Frame| frame.source.is_some() && !frame.is_in_sdk();
    let is_interpreted = frames.iter().any(|frame| frame.source.is_some());
    let mut shown = Vec::new();
    for (index, frame) in frames.iter().enumerate() {
        if !is_interpreted || is_own(frame) || frames.get(index + 1).is_some_and(is_own) {
            shown.push(frame);
        }
    }
    // A stack that is this deep may have been cut off.
    let is_cut_off = frames.len() > FRAMES_MAX.get() / 2;
    let runs = shown.chunk_by(PartialEq::eq).map(|run| match run.len() {
        1 => format!("at {}", run[0]),
        count if is_cut_off => format!("at {}, {count} times or more", run[0]),
        count => format!("at {}, {count} times", run[0]),
    });
    let mut lines: Vec<_> = runs.collect();
    if lines.len() > INNER_LINES_MAX + OUTER_LINES_MAX + 1 {
        let omitted = INNER_LINES_MAX..lines.len() - OUTER_LINES_MAX;
        lines.splice(omitted.clone(), [format!("({} frames omitted)", omitted.len())]);
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recursion_and_the_middle_of_a_long_stack_are_shortened() {
        let frames = ["abort", "deeper", "deeper", "deeper", "apply"].map(Frame::named);
        assert_eq!(lines(&frames), ["at deeper, 3 times", "at apply"]);
        let long = lines(&(0..100).map(|depth| Frame::named(format!("f{depth}"))).collect::<Vec<_>>());
        assert_eq!(long[15..18], ["at f15", "(76 frames omitted)", "at f92"]);
    }

    #[test]
    fn only_the_sdk_function_that_the_author_called_is_shown() {
        let files = ["quorate/a.py", "quorate/b.py", "machine.py", "quorate/c.py"];
        let frames = files.map(|file| Frame { function: "f".into(), source: Some((file.into(), 1)) });
        assert_eq!(lines(&frames), ["at f (quorate/b.py:1)", "at f (machine.py:1)"]);
    }
}
