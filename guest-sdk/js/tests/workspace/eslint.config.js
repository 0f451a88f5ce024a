import js from "@eslint/js";
import { defineConfig } from "eslint/config";
import ts from "typescript-eslint";

const GLOBALS = ["console", "DOMException", "process", "TextDecoder", "URL"];

export default defineConfig(
  // Copies of the SDK and of this directory.
  { ignores: ["build", "*/*/*/**/quorate", "guest-sdk/js/tests/workspace"] },
  {
    files: ["**/*.js"],
    extends: [js.configs.recommended],
    languageOptions: { globals: Object.fromEntries(GLOBALS.map((name) => [name, "readonly"])) },
    rules: { "no-unused-vars": ["error", { varsIgnorePattern: "^_$" }] },
  },
  {
    // A template shows all parameters that a function receives.
    files: ["guest-sdk/js/template/**/*.js"],
    rules: { "no-unused-vars": ["error", { args: "none" }] },
  },
  {
    files: ["**/*.ts"],
    extends: [js.configs.recommended, ts.configs.strictTypeChecked, ts.configs.stylisticTypeChecked],
    languageOptions: {
      parserOptions: { project: ["tsconfig.json", "tsconfig.engine.json"], tsconfigRootDir: import.meta.dirname },
    },
    rules: {
      // The rule does not accept `throw ctx.reject()`, whose operand has the type `never`.
      "@typescript-eslint/only-throw-error": "off",
      "@typescript-eslint/no-confusing-void-expression": ["error", { ignoreArrowShorthand: true }],
      "@typescript-eslint/no-floating-promises": [
        "error",
        { allowForKnownSafeCalls: [{ from: "package", package: "node:test", name: "test" }] },
      ],
      "@typescript-eslint/restrict-template-expressions": ["error", { allowNumber: true }],
    },
  },
);
