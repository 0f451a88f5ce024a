// Nacos' two export formats. In both, each configuration is the file GROUP/DATA_ID.
import { zipSync } from "fflate";
import { parse, stringify } from "yaml";
import { type Bytes, fromText, toHex } from "../../bytes";
import { t } from "../../i18n";
import { type About, type Body, invalidity, type Name, typeOf } from "../configs/model";
import { checkLimits, unzip, utf8 } from "./zip";

const METADATA = ".metadata.yml";
const LEGACY_METADATA = ".meta.yml";
/** The fields of an item in `.metadata.yml`, with the keys that they have in `About`. */
const FIELDS = [
  ["type", "type"],
  ["appName", "app"],
  ["desc", "description"],
  ["configTags", "tags"],
] as const;
/** The plugin allows 64 KiB for the whole command line. */
const ABOUT_BYTES_MAX = 60 * 1024;

export type Format = "current" | "legacy";
export type Item = Name & Body;

export interface Refused {
  path: string;
  reason: string;
}

export interface Contents {
  items: Item[];
  refused: Refused[];
}

export function pathOf({ group, dataId }: Name): string {
  return `${group}/${dataId}`;
}

function legacyKey({ group, dataId }: Name): string {
  return `${group}.${dataId.replace(/\.([^.]*)$/, "~$1")}.app`;
}

/** The reason why a format cannot represent an item, if any. */
export function exportObstacle({ group, dataId, about }: Item, format: Format): string | undefined {
  if (about.encrypted_data_key) return t("Encrypted configurations cannot be transferred in an archive.");
  // Such a path would leave the directory into which the archive is unpacked.
  if ([group, dataId].some((part) => /^\.\.?$/.test(part))) return t("The name is not a safe file name.");
  if (format === "legacy" && /[=|\r\n]/.test(about.app ?? ""))
    return t("The legacy format cannot store this application name.");
  return undefined;
}

export function writeArchive(items: Item[], format: Format): Bytes {
  const files = Object.fromEntries(items.map((item) => [pathOf(item), fromText(item.content)]));
  if (format === "current") {
    const metadata = items.map(({ group, dataId, about }) => ({
      group,
      dataId,
      ...Object.fromEntries(FIELDS.map(([field, key]) => [field, about[key] ?? ""])),
    }));
    files[METADATA] = fromText(
      stringify({ metadata }, { defaultStringType: "QUOTE_DOUBLE", defaultKeyType: "PLAIN", lineWidth: 0 }),
    );
  } else {
    const lines = items.map((item) => (item.about.app ? `${legacyKey(item)}=${item.about.app}\r\n` : "")).join("");
    // Nacos rejects an empty metadata file.
    if (lines) files[LEGACY_METADATA] = fromText(lines);
  }
  const zip = zipSync(files);
  checkLimits(
    items.length,
    Math.max(
      zip.length,
      Object.values(files).reduce((total, file) => total + file.length, 0),
    ),
  );
  return zip;
}

/** The metadata of each file, or the reason why it is unusable. */
type Metadata = Map<string, About | string>;

/** Nacos writes text with unprintable characters as `!!binary`. */
function scalarText(value: unknown): string | undefined {
  if (value instanceof Uint8Array) return utf8(value);
  return typeof value === "string" ? value : undefined;
}

function parseAbout(item: Record<string, unknown>): About | string {
  const about: About = {};
  for (const [field, key] of FIELDS) {
    const value = scalarText(item[field]);
    if (value !== undefined) about[key] = key === "type" ? typeOf(value) : value;
    else if (item[field]) return t("Its {field} in .metadata.yml is not text.", { field });
  }
  return about;
}

/** Returns the metadata by path. Like Nacos, it reads numbers as text, so the data ID `1.10` keeps its zero. */
function parseMetadata(text: string): Metadata {
  const document = parse(text, { schema: "failsafe", customTags: ["binary", "null"], logLevel: "error" }) as {
    metadata?: unknown;
  } | null;
  if (!Array.isArray(document?.metadata))
    throw new Error(t("Expected a list named metadata, whose items have a group and a dataId."));
  return new Map(
    document.metadata.map((item: Record<string, unknown> | null, index) => {
      const [group, dataId] = [scalarText(item?.group), scalarText(item?.dataId)];
      return item && group && dataId
        ? [pathOf({ group, dataId }), parseAbout(item)]
        : [`${METADATA} #${index + 1}`, t("The item needs a group and a dataId.")];
    }),
  );
}

/** Returns the metadata by `legacyKey`. Despite its name, the file is not YAML. */
function parseLegacyMetadata(text: string): Metadata {
  const metadata: Metadata = new Map();
  for (const [index, line] of text.split(/\r\n?|\n/).entries()) {
    if (/^\s*(#|$)/.test(line)) continue;
    const [, key, app] = /^(.+?\.app)=(.*)$/.exec(line) ?? [];
    if (!key) throw new Error(t("Expected GROUP.DATA_ID.app=NAME in line {line}.", { line: index + 1 }));
    metadata.set(key, { app });
  }
  return metadata;
}

/** Windows editors and PowerShell may save a metadata file as UTF-16, with a byte order mark. */
function decodeMetadata(bytes: Uint8Array): string | undefined {
  const encoding = { fffe: "utf-16le", feff: "utf-16be" }[toHex(bytes.subarray(0, 2))];
  return encoding ? new TextDecoder(encoding).decode(bytes) : utf8(bytes)?.replace(/^\uFEFF/, "");
}

function notUtf8(): string {
  return t("The file is not UTF-8. Save it as UTF-8, and pack it again.");
}

/** Removes a metadata file from `files`, and parses it. */
function takeMetadata(files: Map<string, Uint8Array>, name: string, read: typeof parseMetadata): Metadata | undefined {
  const bytes = files.get(name);
  if (!bytes) return undefined;
  files.delete(name);
  try {
    const text = decodeMetadata(bytes);
    if (text === undefined) throw new Error(notUtf8());
    return read(text);
  } catch (cause) {
    throw new Error(`${name}: ${(cause as Error).message}`, { cause });
  }
}

/** Strips the directories that enclose an export after it was unpacked and packed again. */
function unwrap(files: Map<string, Uint8Array>): Map<string, Uint8Array> {
  const paths = [...files.keys()].filter((path) => path.indexOf("/") > 0);
  const root = paths[0]?.replace(/\/.*/s, "/");
  const hasMetadata = (directory: string): boolean =>
    files.has(directory + METADATA) || files.has(directory + LEGACY_METADATA);
  if (!root || hasMetadata("") || !paths.every((path) => path.startsWith(root))) return files;
  // Without a metadata file, the majority decides, so that one stray file does not turn a group into a wrapper.
  const voters = paths.filter((path) => !/^[^/]*\/(\.git(ignore|attributes)|README(\.md|\.txt)?)$/.test(path));
  const nested = voters.filter((path) => path.split("/").length > 2);
  if (!hasMetadata(root) && nested.length <= voters.length / 2) return files;
  // A file beside the directory gets a path that is refused.
  const inner = (path: string): string => (path.startsWith(root) ? path.slice(root.length) : `/${path}`);
  return unwrap(new Map([...files].map(([path, bytes]) => [inner(path), bytes])));
}

function importObstacle(item: Item): string | undefined {
  if (item.dataId.startsWith("cipher-")) return t("Encrypted configurations cannot be transferred in an archive.");
  // UTF-16 without a byte order mark can be valid UTF-8.
  if (item.content.includes("\0")) return notUtf8();
  if (fromText(JSON.stringify(item.about)).length > ABOUT_BYTES_MAX) return t("The metadata exceeds 60 KiB.");
  return invalidity(item, item.content);
}

/** Reads either format. An item's `about` has only the keys that the archive states. Throws if the whole is unusable. */
export function readArchive(zip: Uint8Array): Contents {
  const files = unwrap(unzip(zip));
  const metadata = takeMetadata(files, METADATA, parseMetadata);
  const legacy = takeMetadata(files, LEGACY_METADATA, parseLegacyMetadata);
  checkLimits(files.size, zip.length);
  if (!files.size) throw new Error(t("The archive contains no configurations."));
  const read = (path: string, bytes?: Uint8Array): Item | string => {
    const [group, dataId, ...deeper] = path.split("/");
    const listed = metadata?.get(path);
    if (typeof listed === "string") return listed;
    if (!bytes) return t("The file is listed in .metadata.yml, but missing.");
    if (!group || !dataId || deeper.length) return t("The path does not have the form GROUP/DATA_ID.");
    const about = metadata ? listed : (legacy?.get(legacyKey({ group, dataId })) ?? {});
    if (typeof about !== "object") return t("The file is not listed in .metadata.yml.");
    const content = utf8(bytes);
    if (content === undefined) return notUtf8();
    const item = { group, dataId, about, content };
    return importObstacle(item) ?? item;
  };
  const contents: Contents = { items: [], refused: [] };
  for (const path of new Set([...files.keys(), ...(metadata?.keys() ?? [])])) {
    const result = read(path, files.get(path));
    if (typeof result === "string") contents.refused.push({ path, reason: result });
    else contents.items.push(result);
  }
  return contents;
}
