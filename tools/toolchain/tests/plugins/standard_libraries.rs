//! Tests the parts of each language's standard library that depend on the sandbox: random numbers, time zones
//! and native extensions. JavaScript's are tested through its typed probe.

use crate::engine;
use crate::exports::{read_template, try_build};
use crate::replica::reply;
use quorate_replica::ports::GroupLimits;
use quorate_script::ScriptReplica;
use quorate_toolchain::{BuildError, c, go, python};
use std::collections::BTreeSet;

/// Returns a function that starts replicas of one group, or `None` if the build was skipped.
fn replicas(component: Option<Result<Vec<u8>, BuildError>>) -> Option<impl Fn() -> ScriptReplica> {
    let bytes = component?.unwrap_or_else(|error| panic!("{error}"));
    let plugin = engine().compile(&bytes).unwrap_or_else(|refusal| panic!("{refusal}"));
    Some(move || ScriptReplica::new(plugin.clone(), plugin.checked().digest, GroupLimits::default()).unwrap())
}

fn apply(replica: &mut ScriptReplica, commands: &[&'static str]) -> Vec<String> {
    let calls = replica.apply_entry(commands.iter().map(|command| (*command).into()).collect()).unwrap();
    calls.iter().map(|call| reply(call).to_owned()).collect()
}

/// Asserts that each source gives every command another value, also in a new instance, and that replicas agree.
fn assert_random(start: impl Fn() -> ScriptReplica, sources: &[&'static str]) {
    for source in sources {
        let [values, after_restarts] = [false, true].map(|restarts| {
            let (mut replica, mut values) = (start(), Vec::new());
            for _ in 0..3 {
                values.extend(apply(&mut replica, &[source, source]));
                assert!(!restarts || replica.restart().unwrap());
                values.extend(apply(&mut replica, &[source]));
                replica.checkpoint().unwrap();
            }
            values
        });
        assert_eq!(BTreeSet::from_iter(&values).len(), values.len(), "{source}: {values:?}");
        assert_eq!(values, after_restarts, "{source}");
    }
}

#[test]
fn c_gives_each_command_its_own_random_numbers_unless_the_program_seeds_them() {
    let build = |source: &str| replicas(try_build("c", c::check_toolchain, "", &[("machine.c", source)]));
    let source = include_str!("dice/machine.c");
    let Some(start) = build(source) else { return };
    let sources = ["rand", "random", "arc4random", "arc4random_uniform", "arc4random_buf", "getentropy"];
    assert_random(&start, &sources);
    // A store machine may keep no state in its instance.
    let mut replica = start();
    for source in sources {
        let [first, second] = [(); 2].map(|()| replica.query(&source.into()).unwrap().outcome);
        assert_eq!(first, second, "{source}");
    }

    let seeded = source.replace("value = 0;", "value = 0; srand(7); srandom(7);");
    let mut replica = build(&seeded).unwrap()();
    let values = apply(&mut replica, &["rand", "random", "rand", "random"]);
    assert_eq!(values[..2], values[2..]);
}

#[test]
fn go_gives_each_command_its_own_random_numbers_and_explains_missing_time_zones() {
    let module = read_template("go/template/go.mod").replace("NAME", "tried");
    let files = [("machine.go", include_str!("dice/machine.go")), ("go.mod", module.as_str())];
    let Some(start) = replicas(try_build("go", go::check_toolchain, "", &files)) else { return };
    let sources = ["math/rand", "math/rand.Read", "math/rand/v2", "crypto/rand", "maphash"];
    assert_random(&start, &sources);
    for source in sources {
        let after = |first| apply(&mut start(), &[first, source]).pop();
        assert_eq!(after(source), after("UTC"), "{source} depends on the previous command");
    }
    let replies = apply(&mut start(), &["seeded", "Europe/Berlin"]);
    assert_eq!(replies[0], "5577006791947779410");
    assert!(replies[1].ends_with(r#"import _ "time/tzdata""#), "{replies:?}");
}

#[test]
fn python_gives_each_command_its_own_random_numbers() {
    let source = "import random, secrets, uuid\n\
                  from random import getrandbits\n\
                  from quorate.memory import MemoryMachine\n\
                  class Dice(MemoryMachine):\n  \
                    def apply(self, context, source): return str(eval(source))\n  \
                    def query(self, host, request): pass\n  \
                    def save(self): pass\n  \
                    def load(self, saved): pass\n";
    let component =
        try_build("python", python::check_toolchain, "kind = 'memory'", &[("machine.py", source)]);
    let Some(start) = replicas(component) else { return };
    let sources =
        ["random.random()", "getrandbits(64)", "random.gauss()", "secrets.token_hex()", "uuid.uuid4()"];
    assert_random(&start, &sources);
    for source in sources {
        let after = |first| apply(&mut start(), &[first, source]).pop();
        assert_eq!(after(source), after("0"), "{source} depends on the previous command");
    }
    let seeded = apply(&mut start(), &["random.seed(1)", "random.random() == random.Random(1).random()"]);
    assert_eq!(seeded[1], "True");
}

#[test]
fn python_build_names_the_native_extension_that_it_cannot_import() {
    // Like pydantic and numpy, which import a directory of type stubs, or replace the error with their own.
    let package = "try:\n  from ._core import Model\nexcept ImportError as error:\n  raise ImportError('broken') from error";
    let files = [
        ("machine.py", "import fast"),
        ("fast/__init__.py", package),
        ("fast/_core/types.pyi", ""),
        ("fast/_core.cpython-311-x86_64-linux-gnu.so", ""),
    ];
    let Some(built) = try_build("python", python::check_toolchain, "kind = 'store'", &files) else { return };
    let error = built.unwrap_err().to_string();
    assert!(error.contains("fast._core is a native extension"), "{error}");
}
