// The frame of the page: header, filter and the choice of the view.
import { render } from "./lib/preact.js";
import { useState } from "./lib/hooks.js";
import { count, html, link, state, useAnswer, viewLink } from "./common.js";
import { Endpoints } from "./endpoints.js";
import { MapView } from "./map.js";
import { Policies } from "./policies.js";
import { FlowTable } from "./table.js";
import { Verdict } from "./verdict.js";

const views = { map: "Map", flows: "Flows", policies: "Policies", endpoints: "Endpoints" };

function Status() {
  const { data, error } = useAnswer("status", "", 3000);
  const nodes = error ? [] : data?.nodes ?? [];
  const unwell = nodes.filter((n) => n.state != "ok");
  let text = error ?? "";
  if (unwell.length) text = unwell.map((n) => `${n.name}: ${n.state}: ${n.summary}`).join("; ");
  else if (nodes.length) text = nodes.length == 1 ? `Node ${nodes[0].name} is healthy` : `${count(nodes.length, "node")} are healthy`;
  return html`<p role="status" class="status ${error || unwell.length ? "denied" : "allowed"}" title=${text}>${text}</p>`;
}

function Filter({ filter }) {
  const [typed, type] = useState({});
  const text = typed.over == filter ? typed.text : filter;
  const apply = (next) => {
    type({});
    location.hash = link({ filter: next.trim() });
  };
  const deny = "--verdict deny";
  const only = filter.includes(deny);
  return html`<form class="bar" role="search" onSubmit=${(e) => (e.preventDefault(), apply(text))}>
    <input aria-label="Filter" value=${text} onInput=${(e) => type({ over: filter, text: e.target.value })} spellcheck=${false}
      placeholder="Filter, such as --namespace shop --not --port 53 (the flags of weir observe)" />
    <button>Filter</button>
    <button type="button" aria-pressed=${only} onClick=${() => apply(only ? filter.replace(deny, "") : `${filter} ${deny}`)}>Only denied</button>
    ${filter && html`<button type="button" onClick=${() => apply("")}>Clear</button>`}
  </form>`;
}

function switchTheme() {
  const root = document.documentElement.style;
  const dark = root.colorScheme ? root.colorScheme == "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  root.colorScheme = localStorage.theme = dark ? "light" : "dark";
}

function View({ view, filter = "", flow, policy, endpoint }) {
  if (view == "policies") return html`<${Policies} id=${policy} />`;
  if (view == "endpoints") return html`<${Endpoints} name=${endpoint} />`;
  return html`
    <main><${Filter} filter=${filter} /><${view == "flows" ? FlowTable : MapView} key=${filter} filter=${filter} flow=${flow} /></main>
    ${flow && html`<${Verdict} key=${flow} uuid=${flow} />`}`;
}

function show() {
  const now = state();
  const view = Object.hasOwn(views, now.view) ? now.view : "map";
  document.title = `${views[view]} · Weir`;
  render(html`
    <header>
      <h1><img src="icon.svg" alt="" />Weir</h1>
      <nav>${Object.entries(views).map(([v, name]) => html`<a href=${viewLink(v)} aria-current=${v == view ? "page" : null}>${name}</a>`)}</nav>
      <${Status} />
      <button onClick=${switchTheme}>Theme</button>
    </header>
    <div class="columns"><${View} view=${view} filter=${now.filter} flow=${now.flow} policy=${now.policy} endpoint=${now.endpoint} /></div>`, document.body);
}

document.documentElement.style.colorScheme = localStorage.theme ?? "";
addEventListener("hashchange", show);
show();
