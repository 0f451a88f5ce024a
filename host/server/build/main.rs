//! Embeds the release's name and the plugin templates.

mod release;
mod templates;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    release::main()?;
    templates::generate()
}
