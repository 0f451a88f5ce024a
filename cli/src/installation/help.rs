//! Implements `quorate help errors`, which prints `docs/reference/errors.md` from a copy embedded in the
//! binary.

use quorate_command::{failure::Failure, output::write};
use std::ffi::OsString;

const ERRORS_PAGE: &str = include_str!("../../../docs/reference/errors.md");
/// The prefix of each error's section in the page.
const HEADING: &str = "\n## ";

/// Handles `quorate help errors [CODE]`, or returns `None` for any other command line. This runs before clap,
/// whose built-in `help` knows only subcommands.
pub(crate) fn handle_help_errors(arguments: impl Iterator<Item = OsString>) -> Option<Result<(), Failure>> {
    let arguments: Vec<_> = arguments.skip(1).take(3).collect();
    let [help, errors, code @ ..] = arguments.as_slice() else { return None };
    if help != "help" || errors != "errors" {
        return None;
    }
    let code = code.first().map(|code| code.to_string_lossy());
    Some(self::errors(code.as_deref()).and_then(|text| write(&[text.trim_end().as_bytes(), b"\n"])))
}

/// Returns the whole page, or the section for one error code.
///
/// # Errors
/// Fails if the code is unknown.
fn errors(code: Option<&str>) -> Result<&'static str, Failure> {
    let Some(code) = code else { return Ok(ERRORS_PAGE) };
    let wanted = code.to_ascii_uppercase();
    let mut sections = ERRORS_PAGE.split(HEADING).skip(1);
    sections.find(|section| section.lines().next() == Some(&wanted)).ok_or_else(|| {
        Failure::usage(format!("unknown error code {code:?}"))
            .remedy("list all codes with `quorate help errors`")
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::arguments::Arguments;
    use clap::CommandFactory;
    use quorate_command::exit::Exit;
    use quorate_proto::reason;
    use std::{env, fs, path::Path};

    const TABLE_HEAD: &str = "| Command | Description |\n| --- | --- |\n";

    #[test]
    fn only_the_help_errors_subcommand_is_intercepted() {
        let is_handled = |line: &str| handle_help_errors(line.split(' ').map(OsString::from)).is_some();
        assert!(is_handled("quorate help errors NO_QUORUM") && is_handled("quorate help errors"));
        assert!(!is_handled("quorate help group") && !is_handled("quorate errors") && !is_handled("quorate"));
    }

    #[test]
    fn every_error_is_explained() {
        for reason in reason::ALL {
            let section = errors(Some(&reason.to_lowercase())).expect("the error is documented");
            assert!(section.starts_with(reason) && section.contains("**Remedy:**"), "{section}");
        }
        assert_eq!(errors(Some("NOTHING")).expect_err("no such error").exit, Exit::Usage);
    }

    /// Appends a table row for each leaf command under `command`.
    fn rows(name: &str, command: &clap::Command, rows: &mut String) {
        let subcommands =
            command.get_subcommands().filter(|command| command.get_name() != "help").collect::<Vec<_>>();
        if subcommands.is_empty() {
            let about = command.get_about().map_or_default(ToString::to_string);
            rows.push_str(&format!("| `{name}` | {about} |\n"));
        }
        for command in subcommands {
            self::rows(&format!("{name} {}", command.get_name()), command, rows);
        }
    }

    #[test]
    fn generated_page_lists_every_command() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/commands.md");
        let page = fs::read_to_string(&path).expect("the page exists");
        let (before, _) = page.split_once(TABLE_HEAD).expect("the page has the table");
        let mut expected = format!("{before}{TABLE_HEAD}");
        rows("quorate", &Arguments::command(), &mut expected);
        if env::var_os("QUORATE_WRITE_DOCS").is_some() {
            fs::write(&path, expected).expect("the page can be written");
        } else {
            assert_eq!(
                page, expected,
                "the page is outdated; regenerate it with QUORATE_WRITE_DOCS=1 cargo test -p \
                     quorate-cli generated_page"
            );
        }
    }
}
