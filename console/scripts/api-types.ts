// Generates the types of the JSON API from the .proto files, so that the type checker detects API changes.

import { readdirSync, writeFileSync } from "node:fs";
import protobuf from "protobufjs";

const PROTOS = "../proto/proto";

function scalar(field: protobuf.Field): string {
  if (field.resolvedType) return field.resolvedType.name;
  if (field.type === "bool") return "boolean";
  return /64|string|bytes/.test(field.type) ? "string" : "number";
}

// Every field is optional, because the JSON mapping omits default values.
function property(field: protobuf.Field): string {
  const type = field.map ? `Record<string, ${scalar(field)}>` : scalar(field);
  return `${field.name}?: ${type}${field.repeated ? "[]" : ""}`;
}

const root = new protobuf.Root();
root.resolvePath = (_, file) => `${PROTOS}/${file}`;
root.loadSync(readdirSync(`${PROTOS}/quorate/v1`).map((file) => `quorate/v1/${file}`)).resolveAll();

const types: string[] = [];
const methods: string[] = [];
for (const item of (root.lookup("quorate.v1") as protobuf.Namespace).nestedArray) {
  if (item instanceof protobuf.Type) {
    types.push(`export interface ${item.name} { ${item.fieldsArray.map(property).join("; ")} }`);
  } else if (item instanceof protobuf.Enum) {
    types.push(`export type ${item.name} = "${Object.keys(item.values).join('" | "')}";`);
  } else if (item instanceof protobuf.Service) {
    for (const { name, requestType, responseType } of item.methodsArray) {
      methods.push(`  "${item.name}/${name}": { request: ${requestType}; response: ${responseType} };`);
    }
  }
}
writeFileSync("src/api/types.ts", [...types, "export interface Methods {", ...methods, "}\n"].join("\n"));
