// The typed SDK. A plugin's machine.ts has the default export `machine({ ... }).command(...).query(...)`.

export type { CallerKind } from "./typed/access.ts";
export { Rejection } from "./typed/errors.ts";
export { http, type HttpRequest, type HttpResponse } from "./typed/http.ts";
export { unique } from "./typed/index-definitions.ts";
export type { IndexReader, UniqueIndexReader } from "./typed/indexes.ts";
export { machine, type Machine } from "./typed/machine.ts";
export type { Outcome, RemoteRejection } from "./typed/outcomes.ts";
export { page, pageArgs } from "./typed/pages.ts";
export { type Message, remote, type Remote } from "./typed/remote.ts";
export type { Page, PageOptions, RangeOptions } from "./typed/scans.ts";
export type { Input, Output, Schema } from "./typed/schema.ts";
export { shapes } from "./typed/shapes.ts";
export { table, type Table, type TableReader, type TableWriter } from "./typed/tables.ts";
export type { Caller, Context, MigrationContext, QueryContext, ScheduledContext } from "./typed/types.ts";
