import { Store } from "./store";

/** The current location. Routes are in the URL fragment, so they work behind any path prefix. */
export interface Route {
  /** The decoded path segments. */
  path: string[];
  query: URLSearchParams;
}

type Query = Record<string, string | undefined>;

function decode(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}

function parse(): Route {
  const [path = "", query] = location.hash.slice(1).split("?");
  return { path: path.split("/").filter(Boolean).map(decode), query: new URLSearchParams(query) };
}

export const route = new Store(parse());
/** The last parameters of each screen, by its link without them. */
const lastQueries = new Map<string, Query>();

function update(): void {
  const next = parse();
  lastQueries.set(href(next.path), Object.fromEntries(next.query));
  route.set(next);
}

update();
addEventListener("hashchange", update);

/** Returns a link to a screen. Segments and parameters may contain any text; empty parameters are omitted. */
export function href(path: string[], query: Query = {}): string {
  const search = new URLSearchParams();
  for (const [name, value] of Object.entries(query)) if (value) search.set(name, value);
  return `#/${path.map(encodeURIComponent).join("/")}${search.size ? `?${search.toString()}` : ""}`;
}

/** Returns a link to a list with the filters that it last had, except for those in `query`. */
export function listHref(path: string[], query: Query = {}): string {
  return href(path, { ...lastQueries.get(href(path)), ...query });
}

export function navigate(link: string): void {
  location.hash = link;
}

/** Changes the address without a history entry or a page load. */
export function replaceUrl(url: string): void {
  history.replaceState(null, "", url);
  update();
}

/** A hook for a query parameter, such as a filter. Setting it adds no history entry. */
export function useParameter(name: string): [string, (value: string) => void] {
  const set = (value: string): void => {
    const { path, query } = route.get();
    replaceUrl(href(path, { ...Object.fromEntries(query), [name]: value }));
  };
  return [route.use().query.get(name) ?? "", set];
}
