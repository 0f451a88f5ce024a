//! The tools of plugin authors: templates, builds and `quorate dev`.

mod dev;
mod dev_loop;
mod first_plugins;
mod interrupted_build;
mod new_plugin;
mod templates;
