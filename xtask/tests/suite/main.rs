//! Repository-wide checks of the architecture, the manifests and the documentation.

mod architecture;
mod dependencies;
mod features;
mod install;
mod layers;
mod links;
mod planted;
mod disabled_tests;
