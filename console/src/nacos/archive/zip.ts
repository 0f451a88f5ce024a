import { unzipSync, type UnzipFileInfo } from "fflate";
import { t } from "../../i18n";
import { crc32 } from "../crc";

export const ARCHIVE_BYTES_MAX = 64 * 1024 * 1024;
export const ARCHIVE_CONFIGS_MAX = 10_000;
/** Leaves room for a directory and a macOS resource fork for each configuration. */
const ENTRIES_MAX = 4 * ARCHIVE_CONFIGS_MAX;
/** Directories, and files that operating systems, editors and version control add. */
const IGNORED =
  /\/$|(^|\/)((__MACOSX|\.git|\.hg|\.svn|\.idea|\.vscode)\/|(\.DS_Store|Thumbs\.db|desktop\.ini|\._[^/]*)$)/;

const END_SIGNATURE = 0x06054b50;
const ZIP64_LOCATOR_SIGNATURE = 0x07064b50;
const ENTRY_SIGNATURE = 0x02014b50;

class ArchiveError extends Error {}

/** Throws if an archive, or a selection to export or copy, is too large. */
export function checkLimits(configs: number, bytes: number): void {
  if (configs > ARCHIVE_CONFIGS_MAX || bytes > ARCHIVE_BYTES_MAX) {
    throw new ArchiveError(t("The limit is 10,000 configurations and 64 MiB at a time. Split them into smaller sets."));
  }
}

/** Decodes UTF-8 exactly, keeping a byte order mark. Returns nothing for other encodings. */
export function utf8(bytes: Uint8Array): string | undefined {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return undefined;
  }
}

/** Reads the central directory for the fields that fflate ignores. The offsets are those of the zip specification. */
function* directory(zip: Uint8Array): Generator<{ path: string; encrypted: boolean; crc: number }, undefined> {
  const view = new DataView(zip.buffer, zip.byteOffset, zip.length);
  const u16 = (offset: number): number => view.getUint16(offset, true);
  const u32 = (offset: number): number => view.getUint32(offset, true);
  let end = zip.length - 22;
  while (u32(end) !== END_SIGNATURE) end--;
  let at = u32(end - 20) === ZIP64_LOCATOR_SIGNATURE ? u32(u32(end - 12) + 48) : u32(end + 16);
  for (; u32(at) === ENTRY_SIGNATURE; at += 46 + u16(at + 28) + u16(at + 30) + u16(at + 32)) {
    const name = zip.subarray(at + 46, at + 46 + u16(at + 28));
    // macOS writes UTF-8 without declaring it, and Chinese Windows writes GBK.
    const path = (utf8(name) ?? new TextDecoder("gbk").decode(name)).replaceAll("\\", "/").replace(/^\.?\//, "");
    yield { path, encrypted: !!(u16(at + 8) & 1), crc: u32(at + 16) };
  }
}

function extract(zip: Uint8Array): Map<string, Uint8Array> {
  const entries = directory(zip);
  const wanted = new Map<string, { name: string; crc: number }>();
  let [seen, bytes] = [0, 0];
  const filter = ({ name, size, originalSize }: UnzipFileInfo): boolean => {
    const entry = entries.next().value;
    if (!entry) throw new Error("invalid central directory");
    bytes += Math.max(size, originalSize);
    checkLimits(++seen > ENTRIES_MAX ? seen : 0, bytes);
    const { path, encrypted, crc } = entry;
    if (!path || IGNORED.test(path)) return false;
    if (encrypted) throw new ArchiveError(t("The archive has a password. Pack it again without one."));
    if (wanted.has(path)) throw new ArchiveError(t("The archive contains {path} twice.", { path }));
    wanted.set(path, { name, crc });
    return true;
  };
  const files = unzipSync(zip, { filter });
  return new Map(
    [...wanted].map(([path, { name, crc }]) => {
      const content = files[name];
      if (!content || crc32(content) !== crc) throw new Error(`CRC mismatch in ${path}`);
      return [path, content];
    }),
  );
}

/** Returns the verified files of an archive by path. Each file's size is checked before it is unpacked. */
export function unzip(zip: Uint8Array): Map<string, Uint8Array> {
  try {
    return extract(zip);
  } catch (cause) {
    if (cause instanceof ArchiveError) throw cause;
    throw new Error(t("The file is not a readable zip archive: {cause}", { cause: (cause as Error).message }), {
      cause,
    });
  }
}
