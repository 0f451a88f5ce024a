// Makes every async function of the bundle report to runtime/calls.js, because the engine has no hook for their promises.
// Line numbers do not change.

import { parse } from "acorn";
import { full } from "acorn-walk";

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

/**
 * esbuild restores the name of every function with `__name(function, "name")`, which costs fuel whenever a closure is created.
 * Returns the edits that remove the call if the function was not renamed.
 */
function redundantNaming(node, source) {
  const call = node.init ?? node.value ?? node.expression;
  if (call?.callee?.name !== "__name" || call.arguments.length !== 2 || node.computed) return [];
  const [named, name] = call.arguments;
  if (!name.value || (named.id ?? node.id ?? node.key ?? named).name !== name.value) return [];
  return [
    { start: call.callee.start, end: call.callee.end, text: "" },
    { start: named.end, end: name.end, text: source.slice(named.end, name.end).replace(/[^\n]/g, "") },
  ];
}

/** Returns the instrumented source, and the sorted edits that produced it. */
export function instrument(source) {
  const edits = [];
  const program = parse(source, { ecmaVersion: "latest", sourceType: "module", preserveParens: true });
  // Inner functions are visited first and the sort is stable, so functions that end together close in the right order.
  full(program, (/** @type {any} */ node) =>
    edits.push(...(node.async ? editsOf(node, source) : redundantNaming(node, source))),
  );
  let output = "";
  let copied = 0;
  for (const { start, end, text } of edits.sort((one, other) => one.start - other.start)) {
    output += source.slice(copied, start) + text;
    copied = end;
  }
  return { output: output + source.slice(copied), edits };
}
