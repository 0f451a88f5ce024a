//! Repository-wide checks of the architecture, the manifests and the documentation.

mod architecture;
mod dependencies;
mod disabled_tests;
mod features;
mod install;
mod layers;
mod links;
mod planted;
