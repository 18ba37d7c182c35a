// The frame of the page: header, filter and the choice of the view.
import { render } from "./lib/preact.js";
import { useState } from "./lib/hooks.js";
import { count, html, link, Pending, state, useAnswer, viewLink } from "./common.js";
import { Endpoints } from "./endpoints.js";
import { CellPanel, FolderView, readFolder, watchFolder } from "./folder.js";
import { MapView } from "./map.js";
import { Menus } from "./menus.js";
import { Policies } from "./policies.js";
import { FlowTable } from "./table.js";
import { Verdict } from "./verdict.js";

document.documentElement.style.colorScheme = localStorage.theme ?? "";
render(html`<${Pending} />`, document.body);

// folder is null if the page shows flows.
let folder = await readFolder();
const views = folder ? { table: "Table", map: "Map" } : { map: "Map", flows: "Flows", policies: "Policies", endpoints: "Endpoints" };

// The summary of an unavailable node is the error of a connection, so only the tooltip has it.
const problemOf = (n) => (n.state == "unavailable" ? `Node ${n.name} does not answer; check its agent with weir status` : `${n.name}: ${n.state}: ${n.summary}`);

function Status() {
  const { data, error } = useAnswer("status", "", 3000);
  const nodes = error ? [] : data?.nodes ?? [];
  const unwell = nodes.filter((n) => n.state != "ok");
  let text = error ?? "";
  if (unwell.length) text = unwell.map(problemOf).join(". ");
  else if (nodes.length) text = nodes.length == 1 ? `Node ${nodes[0].name} is healthy` : `${count(nodes.length, "node")} are healthy`;
  const details = unwell.map((n) => `${n.name}: ${n.summary}`).join("\n");
  return html`<p role="status" class="status ${error || unwell.length ? "denied" : "allowed"}" title=${details || text}>${text}</p>`;
}

// takeFlag returns the value of a flag in a filter, and the filter without it.
function takeFlag(filter, name) {
  const flag = new RegExp(`(?:^|\\s)--${name}[= ]\\s*(\\S+)`);
  return { value: filter.match(flag)?.[1], rest: filter.replace(flag, "").trim() };
}

function Filter({ filter, now }) {
  const { data } = useAnswer("namespaces", "", 10_000);
  const [typed, type] = useState({});
  const text = typed.over == filter ? typed.text : filter;
  const apply = (next) => {
    type({});
    const { value, rest } = takeFlag(next, "since"); // the menu shows it
    location.hash = link({ filter: rest, since: value ?? now.since });
  };
  return html`<form class="bar" role="search" onSubmit=${(e) => (e.preventDefault(), apply(text))}>
    <${Menus} now=${now} namespaces=${data?.namespaces.map((n) => n.namespace) ?? []} live />
    <input aria-label="Filter" value=${text} onInput=${(e) => type({ over: filter, text: e.target.value })} spellcheck=${false}
      placeholder="Filter, such as --label app=web --not --port 53 (the flags of weir observe)" />
    <button>Filter</button>
    ${filter && html`<button type="button" onClick=${() => apply("")}>Clear</button>`}
  </form>`;
}

function switchTheme() {
  const root = document.documentElement.style;
  const dark = root.colorScheme ? root.colorScheme == "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  root.colorScheme = localStorage.theme = dark ? "light" : "dark";
}

function View({ view, now }) {
  const { filter = "", namespace = "", verdict = "", since = "", flow } = now;
  const panel = flow && html`<${Verdict} key=${flow} uuid=${flow} />`;
  if (folder?.error) return html`<main><${Pending} error=${folder.error} /></main>`;
  if (folder) return html`<${FolderView} folder=${folder} view=${view} now=${now} />${flow && html`<${CellPanel} folder=${folder} flow=${flow} />`}`;
  if (view == "policies") return html`<${Policies} id=${now.policy} />`;
  if (view == "endpoints") return html`<${Endpoints} name=${now.endpoint} />`;
  const query = new URLSearchParams({ q: filter, namespace, verdict, since, last: takeFlag(filter, "last").value ?? "" });
  return html`
    <main>
      <${Filter} filter=${filter} now=${now} />
      ${view == "flows" ? html`<${FlowTable} key=${String(query)} filter=${query} flow=${flow} />` : html`<${MapView} key="${since} ${filter}" now=${now} />`}
    </main>
    ${panel}`;
}

// With both verdicts, the map of a folder has an arrow between any two cards.
const tabLink = (view) => viewLink(view, folder && { verdict: view == "map" ? "allowed" : "" });

function show() {
  const now = state();
  const view = Object.hasOwn(views, now.view) ? now.view : Object.keys(views)[0];
  document.title = `${views[view]} · Weir`;
  render(html`
    <header>
      <h1><img src="icon.svg" alt="" />Weir</h1>
      <nav>${Object.entries(views).map(([v, name]) => html`<a href=${tabLink(v)} aria-current=${v == view ? "page" : null}>${name}</a>`)}</nav>
      ${folder ? html`<p class="status muted">${folder.path}</p>` : html`<${Status} />`}
      <button onClick=${switchTheme}>Theme</button>
    </header>
    <div class="columns"><${View} view=${view} now=${now} /></div>`, document.body);
}

addEventListener("hashchange", show);
show();

if (folder) {
  watchFolder(folder.stamp, (next) => {
    folder = next;
    show();
  });
}
