// Reads the table of a folder.
import { holds } from "./graph.js";

/**
 * @typedef {import("./graph.js").Edge} Edge
 * @typedef {import("./graph.js").Workload} Workload
 * @typedef {{name: string, members: string[]}} Group
 * @typedef {{rows: {name: string, cells: string[], allowed?: Record<number, string>, uncertain?: number[]}[], columns: string[], destinations: string[], groups: Group[], notes: string[]}} Table
 * @typedef {object} Folder
 * @property {string} path
 * @property {string} stamp of its files when they were read
 * @property {{title: string, lines: string[]}[]} summary
 * @property {Table} table
 * @property {string} leftOut what a large table lacks; its rows have `allowed` in place of `cells`
 * @property {string[]} portNames by column
 * @property {string[]} nodes the rows and destinations that are nodes or API servers
 * @property {string[]} unread
 * @typedef {{name: string, end: Workload, cells: Record<number, string>, uncertain?: number[]}} Row
 * @typedef {{name: string, end: Workload, port: string, portName: string, index: number}} Column
 * @typedef {{title: string, rows: Row[], columns: Column[]}} Block
 */

/** The order of the letters of a cell whose families differ. */
const families = ["IPv4", "IPv6"];

/** @type {Record<string, string>} */
export const meanings = { ".": "allowed", R: "some requests allowed", I: "denied at ingress", E: "denied at egress", B: "denied at both" };

/**
 * No namespace has a dot or a colon, but every CIDR does.
 * @type {(name: string) => Workload}
 */
export function endOf(name) {
  const pod = /^([^/.:]+)\/(.+)/.exec(name);
  return pod ? { namespace: pod[1], name: pod[2] } : { namespace: "", name };
}

/** @type {(letter: string) => "allowed" | "denied"} */
export const outcomeOf = (letter) => ("IEB".includes(letter) ? "denied" : "allowed");

/** @type {(cell?: string, verdict?: string) => boolean} whether any family has the verdict */
export const matches = (cell = "-", verdict = "") => cell != "-" && (!verdict || outcomeOf(cell[0]) == verdict || outcomeOf(cell[cell.length - 1]) == verdict);

/**
 * Returns a function that finds the columns in which a row has a verdict. It passes over the cells that a large table lacks.
 * @type {(columns: Column[], verdict?: string) => (row: Row) => Column[]}
 */
export function matcherOf(columns, verdict) {
  const byIndex = new Map(columns.map((c) => [c.index, c]));
  const candidates = (/** @type {Row} */ { cells }) => (Array.isArray(cells) ? columns : Object.keys(cells).flatMap((index) => byIndex.get(Number(index)) ?? []));
  return (row) => candidates(row).filter((c) => matches(row.cells[c.index], verdict));
}

/** @type {(row: Row, column: Column) => string} by which the server explains a cell */
const cellName = (row, column) => `${row.name}>${column.name}`;

/**
 * Returns one edge, or one for each family if they differ.
 * @type {(row: Row, column: Column) => (Edge & {letter: string, family?: string})[]}
 */
export function edgesOf(row, column) {
  const letters = row.cells[column.index].split("/");
  return letters.map((letter, i) => {
    const family = letters.length > 1 ? families[i] : undefined;
    return {
      source: row.end,
      destination: column.end,
      port: column.port,
      outcome: outcomeOf(letter),
      flow: family ? `${cellName(row, column)}>${family}` : cellName(row, column),
      note: [family, letter == "R" && "some requests"].filter(Boolean).join(", "),
      letter,
      family,
    };
  });
}

/** @type {(folder: Folder) => {rows: Row[], columns: Column[]}} */
export function linesOf({ table, leftOut, portNames, nodes }) {
  const members = new Map(table.groups.map((g) => [g.name, g.members]));
  const nodeNames = new Set(nodes);
  const described = (/** @type {string} */ name) => ({ ...endOf(name), members: members.get(name), isNode: nodeNames.has(name) });

  const rows = table.rows.map((r) => ({ ...r, cells: leftOut ? r.allowed ?? {} : r.cells, end: described(r.name) }));
  const columns = table.destinations.map((to, index) => {
    const name = table.columns[index];
    return { name, end: described(to), port: name.slice(to.length + 1), portName: portNames[index], index };
  });
  return { rows, columns };
}

/**
 * Returns the whole table, or its two parts about a namespace, without the rows and columns that lack the verdict.
 * @type {(folder: Folder, namespace?: string, verdict?: string) => Block[]}
 */
export function blocksOf(folder, namespace, verdict) {
  const { rows, columns } = linesOf(folder);
  /** @param {{end: Workload}} line */
  const inside = (line) => holds({ namespace }, line.end);
  return [
    { title: namespace ? `From ${namespace}` : "Who can reach whom", rows: rows.filter(inside), columns },
    { title: `From elsewhere to ${namespace}`, rows: rows.filter((r) => !inside(r)), columns: columns.filter(inside) },
  ].map((b) => narrowed(b, verdict)).filter((b) => b.rows.length > 0);
}

/** @type {(block: Block, verdict?: string) => Block} */
function narrowed({ title, rows, columns }, verdict) {
  const matching = matcherOf(columns, verdict);
  const kept = [];
  /** @type {boolean[]} by the index of a column */
  const isUsed = [];
  for (const row of rows) {
    const found = matching(row);
    if (found.length > 0) kept.push(row);
    for (const column of found) isUsed[column.index] = true;
  }
  return { title, rows: kept, columns: columns.filter((c) => isUsed[c.index]) };
}
