// The table of flows, newest first. It keeps lines as text, and parses and draws only the visible ones.
import { useEffect, useRef, useState } from "./lib/hooks.js";
import { call, count, html, link, Problem, sleep } from "./common.js";
import { cause, notice, Outcome, peer, port, time, traffic } from "./event.js";
import { chunks } from "./server.js";

const maxLines = 5000;
const rowHeight = 28; // as in style.css

// insert adds a line by its time, because the proxy and the kernel report with different delays. It looks back
// only a little, so that new flows stay on top after a step of the clock.
function insert(lines, text) {
  const at = Date.parse(/"time":"([^"]+)"/.exec(text)?.[1]);
  let i = lines.length;
  while (i > Math.max(0, lines.length - 100) && lines[i - 1].at > at && lines[i - 1].at < at + 1000) i--;
  lines.splice(i, 0, { at, text });
}

// follow keeps stream.lines and stream.error current. After a break it starts again from the history.
async function follow(stream, filter, signal) {
  while (!signal.aborted) {
    try {
      const response = await call("stream", filter, { signal });
      Object.assign(stream, { lines: [], seen: 0, error: "" });
      let rest = "";
      for await (const chunk of chunks(response, signal)) {
        const lines = (rest + chunk).split("\n");
        rest = lines.pop();
        stream.seen += lines.length;
        for (const line of lines.slice(-maxLines)) insert(stream.lines, line);
        if (stream.lines.length > 1.5 * maxLines) stream.lines = stream.lines.slice(-maxLines);
      }
      stream.error = "The stream of flows has ended; connecting again.";
    } catch (e) {
      stream.error = e.message;
    }
    await sleep(2000);
  }
}

// useStream returns {lines, seen, error}, at most four times a second.
function useStream(filter) {
  const [shown, show] = useState({ lines: [], seen: 0 });
  useEffect(() => {
    const stream = { lines: [], seen: 0 };
    const end = new AbortController();
    follow(stream, filter, end.signal);
    const changed = (old) => old.seen != stream.seen || old.error != stream.error;
    const timer = setInterval(() => show((old) => (changed(old) ? { ...stream, lines: stream.lines.slice(-maxLines).map((l) => l.text).reverse() } : old)), 250);
    return () => {
      end.abort();
      clearInterval(timer);
    };
  }, [String(filter)]);
  return shown;
}

function Row({ event: e, index, selected, choose }) {
  const cells = e.source
    ? [html`<${Outcome} event=${e} />`, peer(e.source), peer(e.destination), port(e), [traffic(e) || e.direction, e.l7?.reason, cause(e)].filter(Boolean).join(": ")]
    : [notice(e)];
  return html`<div role="row" id="row-${index}" aria-rowindex=${index + 2} aria-selected=${selected} onMouseDown=${choose}
    class=${e.source ? (selected ? "selected" : "") : "gap"} style=${{ top: `${index * rowHeight}px` }}>
    ${[time(e.time), ...cells].map((c) => html`<span role="gridcell" title=${typeof c == "string" ? c : null}>${c}</span>`)}
  </div>`;
}

export function FlowTable({ filter, flow }) {
  const live = useStream(filter);
  const [paused, pause] = useState(); // the stream as it was then
  const [top, setTop] = useState(0);
  const grid = useRef();
  const { lines, seen } = paused ?? live;
  const first = Math.floor(top / rowHeight);
  const visible = lines.slice(first, first + Math.ceil(Math.max(screen.height, innerHeight) / rowHeight)).map((line) => JSON.parse(line));
  const active = visible.findIndex((e) => flow && e.uuid == flow);

  const choose = (e) => {
    pause(paused ?? live);
    if (e.source) location.hash = link({ flow: e.uuid, edge: "" });
  };
  const onKeyDown = (key) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[key.key];
    if (!step) return;
    key.preventDefault();
    let i = active < 0 ? first : first + active + step;
    while (lines[i] && !JSON.parse(lines[i]).source) i += step;
    if (!lines[i]) return;
    choose(JSON.parse(lines[i]));
    const g = grid.current;
    g.scrollTop = Math.min(i * rowHeight, Math.max(g.scrollTop, (i + 2) * rowHeight - g.clientHeight));
  };
  const onScroll = ({ target }) => {
    setTop(Math.max(0, target.scrollTop));
    if (target.scrollTop > 0) pause(paused ?? live);
  };
  const toggle = () => {
    if (paused) grid.current.scrollTop = 0;
    pause(paused ? undefined : live);
  };
  return html`
    <${Problem} text=${live.error} />
    <div class="bar">
      <button onClick=${toggle}>${paused ? "Follow" : "Pause"}</button>
      <span class="muted tally">
        ${count(seen, "event")}${seen > lines.length && `; the newest ${maxLines.toLocaleString("en")} are kept`}
        ${paused && "; paused"}${live.seen > seen && `, ${count(live.seen - seen, "newer one")}`}
      </span>
    </div>
    <div class="scroll" role="grid" aria-label="Flows; choose one with the arrow keys" aria-rowcount=${lines.length + 1} tabindex="0"
      aria-activedescendant=${active < 0 ? null : `row-${first + active}`} ref=${grid} onScroll=${onScroll} onKeyDown=${onKeyDown}>
      <div role="row" class="head" aria-rowindex="1">
        ${["Time", "Verdict", "Source", "Destination", "Port", "Reason"].map((name) => html`<span role="columnheader">${name}</span>`)}
      </div>
      <div role="rowgroup" style=${{ height: `${lines.length * rowHeight}px` }}>
        ${visible.map((e, i) => html`<${Row} event=${e} index=${first + i} selected=${i == active} choose=${() => choose(e)} />`)}
      </div>
    </div>`;
}
