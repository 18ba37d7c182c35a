import js from "@eslint/js";
import globals from "globals";

/** @type {import("eslint").Linter.Config[]} */
export default [
  js.configs.recommended,
  { files: ["**/page/**/*.js", "**/*.test.js"], languageOptions: { globals: globals.browser } },
  { ignores: ["**/page/**"], languageOptions: { globals: globals.node } },
];
