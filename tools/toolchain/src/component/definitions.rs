//! Scans C and Go sources for optional plugin functions, so that the build can report a function that is
//! defined but not exported.

use std::fs;
use std::path::Path;

/// An optional interface of a plugin, with the signature of the function that implements it.
pub(crate) struct OptionalExport {
    pub(crate) interface: &'static str,
    /// The function's name in the plugin guides.
    pub(crate) function: &'static str,
    /// The types of the function's parameters, without package qualifiers.
    pub(crate) parameters: &'static [&'static str],
    /// The function's return type, which precedes the name in C and follows the parameters in Go.
    pub(crate) result: &'static str,
    /// Advice on how to export the function.
    pub(crate) remedy: &'static str,
}

impl OptionalExport {
    /// Returns whether `source` defines the function. Calls, declarations, and functions with the same name
    /// but other types do not count.
    pub(super) fn is_defined_in(&self, source: &str) -> bool {
        let tokens = strip_disabled_code(&tokenize(source));
        let mut occurrences = tokens.iter().enumerate().filter(|(_, token)| **token == self.function);
        occurrences.any(|(index, _)| self.is_definition(&tokens[..index], &tokens[index + 1..]))
    }

    /// Returns whether the tokens before and after the function's name form a definition with the expected
    /// signature.
    fn is_definition(&self, before: &[&str], after: &[&str]) -> bool {
        let Some(end) = closing_parenthesis(after) else { return false };
        let parameters: Vec<&[&str]> =
            after[1..end].split(|token| *token == ",").filter(|parameter| !parameter.is_empty()).collect();
        let parameters_match = parameters.len() == self.parameters.len()
            && parameters
                .iter()
                .zip(self.parameters)
                .all(|(parameter, type_name)| parameter.contains(type_name));
        let after_parameters = &after[end + 1..];
        let Some(body) = after_parameters.iter().position(|token| *token == "{") else { return false };
        let results = &after_parameters[..body];
        parameters_match
            && results.iter().all(|token| is_word(token) || matches!(*token, "(" | ")"))
            && match results.iter().rev().find(|token| **token != ")") {
                Some(result) => *result == self.result,
                None => {
                    let mut leading_tokens =
                        before.iter().rev().take_while(|token| !matches!(**token, ";" | "}" | "func"));
                    leading_tokens.any(|token| *token == self.result)
                }
            }
    }
}

/// A definition of an optional function in a source file.
pub(crate) struct Definition {
    pub(super) file: String,
    pub(super) export: &'static OptionalExport,
}

/// Returns the optional functions that the file at `path` defines.
pub(crate) fn find_definitions(path: &Path, exports: &'static [OptionalExport]) -> Vec<Definition> {
    // Decode lossily, because compilers accept comments in any encoding.
    let source = fs::read(path).unwrap_or_default();
    let source = String::from_utf8_lossy(&source);
    let file = path.file_name().unwrap_or_default().to_string_lossy();
    let found = exports.iter().filter(|export| export.is_defined_in(&source));
    found.map(|export| Definition { file: file.clone().into_owned(), export }).collect()
}

/// Splits C or Go source into words and punctuation, dropping whitespace, comments, and string and character
/// literals.
fn tokenize(source: &str) -> Vec<&str> {
    let mut tokens = Vec::new();
    let mut rest = source;
    while let Some(first) = rest.chars().next() {
        let length = match first {
            '/' if rest.starts_with("//") => rest.find('\n').unwrap_or(rest.len()),
            '/' if rest.starts_with("/*") => rest[2..].find("*/").map_or(rest.len(), |end| end + 4),
            '`' => rest[1..].find('`').map_or(rest.len(), |end| end + 2),
            '"' | '\'' => literal_length(rest, first),
            _ if is_word_char(first) => {
                rest.find(|character: char| !is_word_char(character)).unwrap_or(rest.len())
            }
            _ => first.len_utf8(),
        };
        let (token, next) = rest.split_at(length);
        if is_word(token) || (length == 1 && first.is_ascii_punctuation() && first != '\\') {
            tokens.push(token);
        }
        rest = next;
    }
    tokens
}

fn is_word_char(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

fn is_word(token: &str) -> bool {
    token.starts_with(is_word_char)
}

/// Returns the length of the quoted literal at the start of `text`. An unterminated literal, such as an
/// apostrophe inside `#if 0`, ends at the end of the line.
fn literal_length(text: &str, quote: char) -> usize {
    let mut is_escaped = false;
    for (index, character) in text.char_indices().skip(1) {
        match character {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = true,
            '\n' => return index,
            _ if character == quote => return index + 1,
            _ => {}
        }
    }
    text.len()
}

/// Removes the tokens between `#if 0` and its `#else` or `#endif`, a common way to comment out code.
fn strip_disabled_code<'a>(tokens: &[&'a str]) -> Vec<&'a str> {
    let mut enabled = Vec::new();
    // The nesting depth of conditionals, counted from the enclosing `#if 0`.
    let mut disabled_depth = 0_usize;
    let mut previous = "";
    for (index, &token) in tokens.iter().enumerate() {
        let directive = if previous == "#" { token } else { "" };
        match directive {
            "if" | "ifdef" | "ifndef" if disabled_depth > 0 => disabled_depth += 1,
            "if" if tokens.get(index + 1) == Some(&"0") => disabled_depth = 1,
            "endif" if disabled_depth > 0 => disabled_depth -= 1,
            "else" | "elif" if disabled_depth == 1 => disabled_depth = 0,
            _ => {}
        }
        if disabled_depth == 0 {
            enabled.push(token);
        }
        previous = token;
    }
    enabled
}

/// Returns the index of the parenthesis that closes the first token, or `None` if that token is not `(` or is
/// never closed.
fn closing_parenthesis(tokens: &[&str]) -> Option<usize> {
    let mut depth = 0_usize;
    for (index, token) in tokens.iter().enumerate() {
        match *token {
            "(" => depth += 1,
            ")" => depth = depth.saturating_sub(1),
            _ => {}
        }
        if depth == 0 {
            return (index > 0).then_some(index);
        }
    }
    None
}
