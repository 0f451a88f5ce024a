//! The conformance suite for the guest SDKs of all languages. The code is in `tests/`, which runs the same
//! scripts (`balance.toml`, `dictionary.toml`) against the examples in every language, on the real engine.
