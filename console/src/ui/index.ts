export * from "./actions";
export * from "./feedback";
export * from "./fields";
export * from "./icon";
export * from "./layout";
export * from "./listing";
export * from "./table";
export * from "./values";
