//! Holds the repository to what it says of itself.

mod architecture;
mod dependencies;
mod features;
mod install;
mod layers;
mod links;
mod planted;
mod unrun;
