// Converts the JSON Schemas in generated/, which Python writes, into types, constants and style sheets beside them.
// With --check, it writes nothing, and fails if one is out of date.
import { readdirSync, readFileSync } from "node:fs";
import { compile } from "json-schema-to-typescript";
import { updateFiles } from "./update_files.js";

const GENERATED = new URL("generated/", import.meta.url);
const SUFFIX = ".schema.json";

/** Rewrite what json-schema-to-typescript would get wrong. A reviver for `JSON.parse`. */
function adapt(_key, value) {
  // It does not know this spelling of a tuple.
  if (value?.prefixItems) return { ...value, prefixItems: undefined, items: value.prefixItems };
  // It would declare a second type for a reference that has a description.
  if (value?.$ref) return { description: value.description, tsType: value.$ref.split("/").at(-1) };
  return value;
}

async function types(definitions) {
  // With additional properties, reading a key that no longer exists would be no error.
  const options = { additionalProperties: false, bannerComment: "", style: { printWidth: 110 } };
  const declare = ([name, schema]) => compile({ ...schema, title: name }, name, options);
  return (await Promise.all(Object.entries(definitions).map(declare))).join("\n");
}

function constants(values) {
  const declare = ([name, value]) => `export const ${name} = ${JSON.stringify(value.const, null, 2)};\n`;
  return Object.entries(values).map(declare).join("\n");
}

function styleSheet(rules) {
  const declaration = ([property, value]) => `  ${property}: ${value};\n`;
  const rule = ([selector, body]) => `${selector} {\n${Object.entries(body).map(declaration).join("")}}\n`;
  return Object.entries(rules).map(rule).join("");
}

const files = {};
for (const file of readdirSync(GENERATED).filter((name) => name.endsWith(SUFFIX))) {
  const text = readFileSync(new URL(file, GENERATED), "utf-8");
  const { $comment, properties } = JSON.parse(text);
  const { CSS, ...values } = properties;
  const name = file.slice(0, -SUFFIX.length);
  const outputs = {
    [`${name}.d.ts`]: await types(JSON.parse(text, adapt).$defs),
    [`${name}_constants.js`]: constants(values),
    [`${name}.css`]: styleSheet(CSS?.const ?? {}),
  };
  files[file] = text;
  for (const [output, code] of Object.entries(outputs))
    if (code) files[output] = `/* ${$comment} */\n${code}`;
}
updateFiles(GENERATED, files);
