//! Scans C and Go sources for optional plugin functions, so that the build can report a function that is
//! defined but not exported.

use std::fs;
use std::path::Path;

/// An optional interface of a plugin, with the signature of the function that implements it.
pub(crate) struct Part {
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

impl Part {
    /// Returns whether `source` defines the function. Calls, declarations, and functions with the same name
    /// but other types do not count.
    pub(super) fn is_defined_in(&self, source: &str) -> bool {
        let tokens = compiled(&tokens(source));
        let mut named = tokens.iter().enumerate().filter(|(_, token)| **token == self.function);
        named.any(|(at, _)| self.is_defined_between(&tokens[..at], &tokens[at + 1..]))
    }

    /// Returns whether the tokens before and after the function's name form a definition with the expected
    /// signature.
    fn is_defined_between(&self, before: &[&str], after: &[&str]) -> bool {
        let Some(end) = closing(after) else { return false };
        let parameters: Vec<&[&str]> =
            after[1..end].split(|token| *token == ",").filter(|parameter| !parameter.is_empty()).collect();
        let takes_its_types = parameters.len() == self.parameters.len()
            && parameters.iter().zip(self.parameters).all(|(parameter, kind)| parameter.contains(kind));
        let behind = &after[end + 1..];
        let Some(body) = behind.iter().position(|token| *token == "{") else { return false };
        let results = &behind[..body];
        takes_its_types
            && results.iter().all(|token| is_word(token) || matches!(*token, "(" | ")"))
            && match results.iter().rev().find(|token| **token != ")") {
                Some(result) => *result == self.result,
                None => {
                    let mut own =
                        before.iter().rev().take_while(|token| !matches!(**token, ";" | "}" | "func"));
                    own.any(|token| *token == self.result)
                }
            }
    }
}

/// A definition of an optional function in a source file.
pub(crate) struct Defined {
    pub(super) file: String,
    pub(super) part: &'static Part,
}

/// Returns the optional functions that the file at `path` defines.
pub(crate) fn defined(path: &Path, parts: &'static [Part]) -> Vec<Defined> {
    // Decode lossily, because compilers accept comments in any encoding.
    let source = fs::read(path).unwrap_or_default();
    let source = String::from_utf8_lossy(&source);
    let file = path.file_name().unwrap_or_default().to_string_lossy();
    let found = parts.iter().filter(|part| part.is_defined_in(&source));
    found.map(|part| Defined { file: file.clone().into_owned(), part }).collect()
}

/// Splits C or Go source into words and punctuation, dropping whitespace, comments, and string and character
/// literals.
fn tokens(source: &str) -> Vec<&str> {
    let mut tokens = Vec::new();
    let mut rest = source;
    while let Some(first) = rest.chars().next() {
        let length = match first {
            '/' if rest.starts_with("//") => rest.find('\n').unwrap_or(rest.len()),
            '/' if rest.starts_with("/*") => rest[2..].find("*/").map_or(rest.len(), |end| end + 4),
            '`' => rest[1..].find('`').map_or(rest.len(), |end| end + 2),
            '"' | '\'' => literal_length(rest, first),
            _ if is_letter(first) => rest.find(|letter: char| !is_letter(letter)).unwrap_or(rest.len()),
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

fn is_letter(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_'
}

fn is_word(token: &str) -> bool {
    token.starts_with(is_letter)
}

/// Returns the length of the quoted literal at the start of `text`. An unterminated literal, such as an
/// apostrophe inside `#if 0`, ends at the end of the line.
fn literal_length(text: &str, quote: char) -> usize {
    let mut is_escaped = false;
    for (at, letter) in text.char_indices().skip(1) {
        match letter {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = true,
            '\n' => return at,
            _ if letter == quote => return at + 1,
            _ => {}
        }
    }
    text.len()
}

/// Removes the tokens between `#if 0` and its `#else` or `#endif`, a common way to comment out code.
fn compiled<'a>(tokens: &[&'a str]) -> Vec<&'a str> {
    let mut compiled = Vec::new();
    // The nesting depth of conditionals, counted from the enclosing `#if 0`.
    let mut left_out = 0_usize;
    let mut previous = "";
    for (at, &token) in tokens.iter().enumerate() {
        let directive = if previous == "#" { token } else { "" };
        match directive {
            "if" | "ifdef" | "ifndef" if left_out > 0 => left_out += 1,
            "if" if tokens.get(at + 1) == Some(&"0") => left_out = 1,
            "endif" if left_out > 0 => left_out -= 1,
            "else" | "elif" if left_out == 1 => left_out = 0,
            _ => {}
        }
        if left_out == 0 {
            compiled.push(token);
        }
        previous = token;
    }
    compiled
}

/// Returns the index of the parenthesis that closes the first token, or `None` if that token is not `(` or is
/// never closed.
fn closing(tokens: &[&str]) -> Option<usize> {
    let mut depth = 0_usize;
    for (at, token) in tokens.iter().enumerate() {
        match *token {
            "(" => depth += 1,
            ")" => depth = depth.saturating_sub(1),
            _ => {}
        }
        if depth == 0 {
            return (at > 0).then_some(at);
        }
    }
    None
}
