import { xmlLanguage } from "@codemirror/lang-xml";
import { parseAllDocuments } from "yaml";
import { t } from "../../i18n";

/** The YAML parser's search for duplicate keys is quadratic, and would freeze the page for longer content. */
const UNIQUE_KEYS_CHARACTERS_MAX = 64 * 1024;

function atOffset(content: string, offset: number): string | undefined {
  return offset < 0 ? undefined : t("line {line}", { line: content.slice(0, offset).split("\n").length });
}

function firstXmlError(content: string): number {
  const cursor = xmlLanguage.parser.parse(content).cursor();
  while (cursor.next())
    if (cursor.type.isError || /^(Mismatched|Missing)CloseTag$/.test(cursor.name)) return cursor.from;
  return -1;
}

/** Describes the first syntax error in JSON, YAML or XML. Other formats are not checked. */
export function syntaxWarning(text: string, type?: string): string | undefined {
  const content = text.replace(/^\uFEFF/, "");
  if (!content) return undefined;
  try {
    if (type === "json") JSON.parse(content);
    if (type === "xml") return atOffset(content, firstXmlError(content));
    if (type !== "yaml") return undefined;
    const documents = parseAllDocuments(content, {
      prettyErrors: false,
      uniqueKeys: content.length <= UNIQUE_KEYS_CHARACTERS_MAX,
    });
    const [error] = documents.flatMap((document) => document.errors);
    return error && `${error.message} (${atOffset(content, error.pos[0]) ?? ""})`;
  } catch (error) {
    return (error as Error).message;
  }
}
