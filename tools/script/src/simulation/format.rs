//! Writes generated steps and scripts as TOML.

use serde_json::Value;

/// The keys that lead a table, and those that end it. The others are in alphabetical order.
const FIRST_KEYS: [&str; 7] = ["group", "user", "method", "to", "source", "component", "status"];
const LAST_KEYS: [&str; 3] = ["args", "as", "response"];

/// Formats a value that contains no `null` on one line.
pub(super) fn inline(value: &Value) -> String {
    match value {
        Value::Object(fields) if !fields.is_empty() => format!("{{ {} }}", pairs(value).join(", ")),
        Value::Array(items) => format!("[{}]", items.iter().map(inline).collect::<Vec<_>>().join(", ")),
        // Unlike JSON, TOML requires an escape for this character.
        _ => value.to_string().replace('\u{7f}', "\\u007f"),
    }
}

fn pairs(table: &Value) -> Vec<String> {
    let mut fields: Vec<_> = table.as_object().into_iter().flatten().collect();
    fields.sort_by_key(|&(key, _)| {
        (!FIRST_KEYS.contains(&key.as_str()), LAST_KEYS.contains(&key.as_str()), key)
    });
    let format = |(key, value): (&String, &Value)| {
        let is_bare =
            !key.is_empty() && key.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
        let key = if is_bare { key.clone() } else { inline(&key.as_str().into()) };
        format!("{key} = {}", inline(value))
    };
    fields.into_iter().map(format).collect()
}

/// Formats a script with one case.
pub(super) fn script(header: &Value, seed: u64, steps: &[Value]) -> String {
    let mut lines = vec![
        "# Found by `quorate simulate`. Run it with `quorate plugin test FILE`.".to_owned(),
        format!("tenant = {}", inline(&header["tenant"])),
    ];
    let invariants =
        header["invariant"].as_array().into_iter().flatten().map(|table| ("[[invariant]]", table));
    for (heading, table) in
        [("[groups]", &header["groups"]), ("[endpoints]", &header["endpoints"])].into_iter().chain(invariants)
    {
        let pairs = pairs(table);
        if !pairs.is_empty() {
            lines.push(format!("\n{heading}\n{}", pairs.join("\n")));
        }
    }
    lines.push(format!("\n[[case]]\nname = \"seed {seed}\"\nsteps = ["));
    lines.extend(steps.iter().map(|step| format!("    {},", inline(step))));
    lines.join("\n") + "\n]\n"
}
