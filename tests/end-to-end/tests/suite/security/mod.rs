//! TLS, tokens and the isolation of tenants.

mod certificates;
mod encryption;
mod misplaced_tokens;
mod recreated_tenants;
mod tenants;
mod throttling;
mod users;
