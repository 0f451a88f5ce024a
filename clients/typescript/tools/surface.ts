// Lists the public API of the client, a generated client and the guest SDK, for tests/compatibility. Each line is a fact
// that stays true when a member of a class, an optional field or parameter, or an alternative of a union is added.
//
// Usage: surface.js CLIENT SDK, with the built package and a checkout in which the SDK's packages are installed.

import { join } from "node:path";
import ts from "typescript";

/** How deeply anonymous object and function types are listed. */
const DEPTH_MAX = 3;
/** How deeply anonymous types are searched for required fields. */
const LITERAL_DEPTH_MAX = 6;
const NAMED_TYPES = ts.SymbolFlags.Class | ts.SymbolFlags.Interface | ts.SymbolFlags.TypeAlias;

const [client = "", sdk = ""] = process.argv.slice(2);
const SDK_MODULES = [
  "index.ts",
  "memory.d.ts",
  "messages.ts",
  "ranges.ts",
  "store.d.ts",
  "testing.ts",
  "users.ts",
  "zod.ts",
];
const modules = new Map([
  ["client", join(client, "dist/index.d.ts")],
  ["client/react", join(client, "dist/react.d.ts")],
  ["client/testing", join(client, "dist/testing.d.ts")],
  ["client/typed", join(client, "dist/typed/index.d.ts")],
  ["generated", join(client, "test/generated/probe.ts")],
  ...SDK_MODULES.map((file) => [`sdk/${file.replace(/\..*/, "")}`, join(sdk, "guest-sdk/js/quorate", file)] as const),
]);
const program = ts.createProgram([...modules.values()], {
  target: ts.ScriptTarget.ES2024,
  module: ts.ModuleKind.Preserve,
  strict: true,
  allowImportingTsExtensions: true,
  noEmit: true,
});
const checker = program.getTypeChecker();
const facts = new Set<string>();

function isPublic({ name, declarations = [] }: ts.Symbol): boolean {
  const isHidden = (node: ts.Declaration): boolean =>
    node.getSourceFile().fileName.includes("/node_modules/") ||
    (ts.getCombinedModifierFlags(node) & ts.ModifierFlags.Private) !== 0 ||
    ts.getJSDocTags(node).some((tag) => tag.tagName.text === "internal");
  return !/^(#|__#|prototype$)/.test(name) && !declarations.some(isHidden);
}

function nameOf(property: ts.Symbol): string {
  // The compiler appends a varying number to the names of well-known symbols.
  return property.name.replace(/^__(@\w+)@\d+$/, "$1");
}

/** Lists a named type by its name, and any other by its structure. */
function listType(path: string, type: ts.Type, depth: number): void {
  for (const part of type.isUnion() ? type.types : [type]) {
    const name = (part.aliasSymbol ?? part.getSymbol())?.name;
    if (name !== undefined && !name.startsWith("__") && part.getCallSignatures().length === 0) {
      facts.add(`${path}: ${name}`);
    } else if (!(part.flags & (ts.TypeFlags.Object | ts.TypeFlags.Intersection))) {
      facts.add(`${path}: ${checker.typeToString(part)}`);
    } else if (depth < DEPTH_MAX) {
      listStructure(path, part, depth + 1);
    }
  }
}

function listStructure(path: string, type: ts.Type, depth: number): void {
  for (const property of checker.getPropertiesOfType(type).filter(isPublic)) {
    const member = `${path}.${nameOf(property)}`;
    facts.add(member);
    listType(member, checker.getTypeOfSymbol(property), depth);
  }
  for (const signature of [...type.getCallSignatures(), ...type.getConstructSignatures()]) {
    const parameters = signature.parameters.map((parameter) => parameter.valueDeclaration);
    const required = parameters.filter((node) => node && ts.isParameter(node) && !checker.isOptionalParameter(node));
    facts.add(`${path}() requires ${required.length} arguments`);
    for (const [position, parameter] of signature.parameters.entries()) {
      listType(`${path}(${position})`, checker.getTypeOfSymbol(parameter), depth);
    }
    listType(`${path}()`, signature.getReturnType(), depth);
  }
}

const visited = new Set<ts.Symbol>();

/** Lists the required fields of a named type once, whether or not it is exported. */
function listNamedLiterals(symbol: ts.Symbol): void {
  if (visited.has(symbol) || !isPublic(symbol)) return;
  visited.add(symbol);
  const file = symbol.declarations?.[0]?.getSourceFile().fileName ?? "";
  const owner = file.includes("/guest-sdk/") ? "sdk" : file === modules.get("generated") ? "generated" : "client";
  const [path, type] = [`${owner} ${symbol.name}`, checker.getDeclaredTypeOfSymbol(symbol)];
  if (symbol.flags & ts.SymbolFlags.Class) listMemberLiterals(path, type, 0);
  else listLiterals(path, type, 0, symbol);
}

/** Lists the required fields of every object type in `type`, which is the definition of `defined` if that is set. */
function listLiterals(path: string, type: ts.Type, depth: number, defined?: ts.Symbol): void {
  if (depth > LITERAL_DEPTH_MAX) return;
  const symbol = type.aliasSymbol ?? type.getSymbol();
  const isNamed = symbol !== undefined && symbol !== defined && (symbol.flags & NAMED_TYPES) !== 0;
  if (isNamed || checker.isTupleType(type)) {
    if (isNamed) listNamedLiterals(symbol);
    for (const [position, argument] of typeArguments(type).entries()) {
      listLiterals(`${path}<${position}>`, argument, depth + 1);
    }
  } else if (type.isUnion()) {
    for (const part of type.types) listLiterals(path, part, depth);
  } else if (type.flags & (ts.TypeFlags.Object | ts.TypeFlags.Intersection)) {
    const fields = checker.getPropertiesOfType(type);
    if (fields.length > 0 || type.getCallSignatures().length === 0) {
      const required = fields.filter((field) => !(field.flags & ts.SymbolFlags.Optional) && isPublic(field));
      facts.add(`${path} is constructed from {${required.map(describeField).sort().join(", ")}}`);
    }
    listMemberLiterals(path, type, depth);
  } else if (type.flags & ts.TypeFlags.TypeParameter) {
    const constraint = type.getConstraint();
    if (constraint) listLiterals(path, constraint, depth + 1);
  }
}

function listMemberLiterals(path: string, type: ts.Type, depth: number): void {
  for (const property of checker.getPropertiesOfType(type).filter(isPublic)) {
    listLiterals(`${path}.${nameOf(property)}`, checker.getTypeOfSymbol(property), depth + 1);
  }
  for (const index of checker.getIndexInfosOfType(type)) listLiterals(`${path}[]`, index.type, depth + 1);
  for (const signature of [...type.getCallSignatures(), ...type.getConstructSignatures()]) {
    for (const [position, parameter] of signature.parameters.entries()) {
      listLiterals(`${path}(${position})`, checker.getTypeOfSymbol(parameter), depth + 1);
    }
    listLiterals(`${path}()`, signature.getReturnType(), depth + 1);
  }
}

function typeArguments(type: ts.Type): readonly ts.Type[] {
  const isReference = (type as ts.ObjectType).objectFlags & ts.ObjectFlags.Reference;
  return type.aliasTypeArguments ?? (isReference ? checker.getTypeArguments(type as ts.TypeReference) : []);
}

/** Includes a literal value, which distinguishes the alternatives of a union. */
function describeField(field: ts.Symbol): string {
  const type = checker.getTypeOfSymbol(field);
  return type.flags & ts.TypeFlags.Literal ? `${nameOf(field)}: ${checker.typeToString(type)}` : nameOf(field);
}

for (const [name, file] of modules) {
  const source = program.getSourceFile(file);
  const module = source && checker.getSymbolAtLocation(source);
  if (!module) throw new Error(`${file} is not a module`);
  for (const exported of checker.getExportsOfModule(module).filter(isPublic)) {
    const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
    const path = `${name} ${exported.name}`;
    facts.add(path);
    if (symbol.flags & ts.SymbolFlags.Value) {
      listStructure(path, checker.getTypeOfSymbol(symbol), 0);
      listMemberLiterals(path, checker.getTypeOfSymbol(symbol), 0);
    }
    if (symbol.flags & ts.SymbolFlags.Type) {
      const type = checker.getDeclaredTypeOfSymbol(symbol);
      if (type.isUnion()) listType(path, type, 0);
      else listStructure(path, type, 0);
      listNamedLiterals(symbol);
    }
  }
}
console.log([...facts].join("\n"));
