// Makes every async function below the working directory report to promises.js. The engine has no hook for the promises of
// async functions, so the staged copy of the source is rewritten instead. Line numbers do not change.
//
// Usage: node instrument.cjs DIRECTORY_WITH_NODE_MODULES

const fs = require("node:fs");
const path = require("node:path");

const tool = (name) => require(path.join(process.argv[2], "node_modules", name));
const { parse } = tool("acorn");
const { full } = tool("acorn-walk");

const ENTER = "$quorateAsync.enter();";
const LEAVE = "catch ($error) { $quorateAsync.reject($error); throw $error; } finally { $quorateAsync.leave(); }";

/** The edits for one async function: `text` replaces the source from `start` to `end`. */
function editsOf({ type, params, body, expression, generator }, source) {
  const insert = (start, text) => ({ start, end: start, text });
  const [open, close] = expression ? ["try { return ", `; } ${LEAVE}`] : ["try ", ` ${LEAVE}`];
  if (generator || params.every((param) => (param.argument ?? param).type === "Identifier")) {
    return [insert(body.start, `{ ${ENTER} ${open}`), insert(body.end, `${close} }`)];
  }
  // Destructuring and default values can throw before the body starts, so they move into an inner function.
  const arrow = type === "ArrowFunctionExpression" ? "=>" : "";
  const paramsEnd = params.at(-1).end;
  const newlines = source.slice(paramsEnd, body.start).replace(/[^\n]/g, "");
  return [
    insert(params[0].start, `...$arguments) ${arrow} { ${ENTER} return (async (`),
    { start: paramsEnd, end: body.start, text: `) => ${newlines}{ ${open}` },
    insert(body.end, `${close} })(...$arguments); }`),
  ];
}

function instrument(file) {
  const source = fs.readFileSync(file, "utf8");
  if (!/\basync\b/.test(source)) return;
  let program;
  try {
    program = parse(source, { ecmaVersion: "latest", sourceType: "module", preserveParens: true });
  } catch (error) {
    // The engine reports the error if the plugin imports this file.
    if (error instanceof SyntaxError) return;
    throw error;
  }
  // Inner functions are visited first and the sort is stable, so functions that end together close in the right order.
  const edits = [];
  full(program, (node) => node.async && edits.push(...editsOf(node, source)));
  let output = "";
  let copied = 0;
  for (const { start, end, text } of edits.sort((one, other) => one.start - other.start)) {
    output += source.slice(copied, start) + text;
    copied = end;
  }
  fs.writeFileSync(file, output + source.slice(copied));
}

function visit(directory) {
  for (const entry of fs.readdirSync(directory, { withFileTypes: true })) {
    const file = path.join(directory, entry.name);
    if (entry.isDirectory()) visit(file);
    else if (/\.m?js$/.test(entry.name)) instrument(file);
  }
}

visit(".");
