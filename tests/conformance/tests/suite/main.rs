//! Runs the same scripts against the same plugins in every language, on the real engine.
//!
//! `cargo xtask test` builds the plugins, `LANGUAGE-balance.wasm` and `LANGUAGE-dictionary.wasm`, and sets
//! `QUORATE_PLUGINS` to their directory. If the machine lacks a language's toolchain, it writes the reason to
//! `LANGUAGE.skipped`, and that language's tests are reported as skipped instead of failing.

#![allow(clippy::unwrap_used, reason = "tests and their helpers")]

mod bank;
mod built_in;
mod components;
mod determinism;
mod gateways;
mod histories;
mod long_text;
mod messages;
mod naming_expiry;
mod random;
mod resharding;
#[cfg(target_os = "linux")]
mod rewinding;
mod scripts;
mod typed;

/// Generates one module of tests for each language.
macro_rules! languages {
    ($($language:ident)*) => {$(
        mod $language {
            const LANGUAGE: &str = stringify!($language);

            #[test]
            fn balance_plugin_passes_its_script() {
                crate::scripts::assert_passes_script(LANGUAGE, "balance");
            }

            #[test]
            fn dictionary_plugin_passes_its_script() {
                crate::scripts::assert_passes_script(LANGUAGE, "dictionary");
            }

            #[test]
            fn raw_plugin_does_not_import_user() {
                use crate::components::{checked, skip_if_unbuildable};
                assert!(skip_if_unbuildable(LANGUAGE) || !checked(LANGUAGE, "dictionary").imports_user);
            }

            #[test]
            fn balance_plugin_is_deterministic() {
                crate::determinism::assert_deterministic(LANGUAGE, "balance");
            }

            #[test]
            fn dictionary_plugin_is_deterministic() {
                crate::determinism::assert_deterministic(LANGUAGE, "dictionary");
            }

            #[test]
            fn balance_plugin_replicas_agree_after_random_action_sequences() {
                crate::histories::assert_replicas_agree(LANGUAGE, "balance");
            }

            #[test]
            fn dictionary_plugin_replicas_agree_after_random_action_sequences() {
                crate::histories::assert_replicas_agree(LANGUAGE, "dictionary");
            }

            #[test]
            fn random_numbers_come_from_the_host() {
                crate::random::assert_uses_host_randomness(LANGUAGE);
            }
        }
    )*};
}

languages!(rust c js python go);
