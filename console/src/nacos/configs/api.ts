import { groupOf, type Scope } from "../layout";
import { type Answer, ask, change, fillPage, type PageRequest, type Rows } from "../protocol";
import { type Attribution, type Body, grayName, type GrayName, type Head, type Target, type Version } from "./model";

export type Gray = Attribution & { head: Required<Head> };
export type Found = Head & { hasGray: boolean };

function config({ namespace, group, dataId }: Target): object {
  return { namespace, group, data_id: dataId };
}

function expected(head?: Head): unknown {
  return head ? { version: { id: head.id, modified_ms: head.modified_ms } } : "absent";
}

/** Runs a query about one configuration. */
export function askAbout<T>(target: Target, query: string, fields: object, signal?: AbortSignal): Promise<Answer<T>> {
  return ask<T>(groupOf(target, "config"), { [query]: { config: config(target), ...fields } }, signal);
}

/** Reads the published version, or a gray release. */
export async function get(target: Target, signal?: AbortSignal, gray?: GrayName): Promise<Version | undefined> {
  const [head, content] = await askAbout<Head | null>(target, gray ? "get-gray" : "get", { gray }, signal);
  return head ? { ...head, content } : undefined;
}

export function search(scope: Scope, filters: object, page: PageRequest, signal?: AbortSignal): Promise<Rows<Found>> {
  return fillPage(page, async (position) => {
    const request = { search: { namespace: scope.namespace, ...filters, ...position } };
    const [found] = await ask<{ configs: Head[]; after?: unknown; with_gray?: number[] }>(
      groupOf(scope, "config"),
      request,
      signal,
    );
    return {
      after: found.after,
      rows: found.configs.map((head) => ({ ...head, hasGray: !!found.with_gray?.includes(head.id) })),
    };
  });
}

/** Publishes only if the stored version is still `base`, or if there is neither. */
export function publish(target: Target, { content, about, gray }: Body, base: Head | undefined): Promise<void> {
  // The plugin keeps the stored application and tags if they are omitted.
  const complete = { ...about, app: about.app ?? "", tags: about.tags ?? "" };
  const command = { config: config(target), about: complete, gray, expect: expected(base) };
  return change(groupOf(target, "config"), { publish: command }, content);
}

/** Removes exactly this version of a configuration or gray release. */
export function remove(target: Target, head: Head): Promise<void> {
  const command = { config: config(target), gray: head.gray && grayName(head.gray), expect: expected(head) };
  return change(groupOf(target, "config"), { remove: command });
}

export function promote(target: Target, gray: GrayName, release: Head, published?: Head): Promise<void> {
  const command = { config: config(target), gray, expect: expected(published), expect_gray: expected(release) };
  return change(groupOf(target, "config"), { promote: command });
}
