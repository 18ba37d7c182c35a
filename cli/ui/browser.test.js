// Drives the page in Chromium; test/hubble starts it. Arguments: the browser, the page of a lab
// of examples/shop, that of a relay in front of the lab, and a page that gets 10,000 flows a second.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import axe from "axe-core";
import { chromium } from "playwright-core";

const [executablePath, shop, relayed, flood] = process.argv.slice(2);
const browser = await chromium.launch({ executablePath, args: ["--no-proxy-server", "--disable-gpu"] });
const page = await browser.newPage({ viewport: { width: 1440, height: 860 } });
page.setDefaultTimeout(120_000);
await page.addInitScript(axe.source);
const faults = [];
page.on("pageerror", (e) => faults.push(e.stack));
page.on("console", (m) => m.text().includes("Content Security Policy") && faults.push(m.text()));
page.on("request", (r) => [shop, relayed, flood].some((own) => r.url().startsWith(own)) || faults.push(`loaded ${r.url()}`));

const find = (selector, hasText) => page.locator(selector, { hasText }).first();
const see = (selector, text) => find(selector, text).waitFor();
const click = (selector, text) => find(selector, text).click();
const filter = async (text) => {
  await find("form input").fill(text);
  await page.keyboard.press("Enter");
};

// audit checks the accessibility of the present view; in the second theme, only its colours.
async function audit(name) {
  for (const [colorScheme, runOnly] of [["dark", ["color-contrast"]], ["light", undefined]]) {
    await page.emulateMedia({ colorScheme });
    if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}-${colorScheme}.png` });
    const found = await page.evaluate(async (options) => (await axe.run(options)).violations, { runOnly, preload: false, resultTypes: ["violations"] });
    faults.push(...found.map((v) => `${name}, ${colorScheme}: ${v.id}: ${v.nodes[0].html}`));
  }
}

// longestTask returns the CPU time, in ms, of the longest task on the main thread of a page.
function longestTask(trace) {
  const main = new Set(trace.filter((e) => e.args?.name == "CrRendererMain").map((e) => e.tid));
  return trace.reduce((most, e) => (main.has(e.tid) ? Math.max(most, e.tdur ?? 0) : most), 0) / 1000;
}

const policies = readFileSync(new URL("../../examples/shop/policies.yaml", import.meta.url), "utf8").split("\n");
const lineOf = (text) => policies.indexOf(text) + 1;

const steps = {
  async "the map has namespaces, and allowed and denied edges"() {
    await page.goto(shop);
    await see(".status", "default/lab");
    await see(".namespace", "ops");
    await see(".namespace[title=ops] .open-tag", "2 open");
    assert.equal(await page.locator(".namespace[title=shop] .open-tag").count(), 0);
    await click(".namespace", "shop");
    await click(".workload", "frontend");
    await see('[aria-label="shop/frontend → shop/api 9000/TCP allowed"]');
    await see('[aria-label="shop/frontend → shop/api 9001/TCP denied"]');
    await click(".trail a", "shop");
    await see(".namespace", "ops");
    await audit("map");
  },

  async "one click leads from a blocked connection to policy, file and line"() {
    await click(".denials a", "shop/db → ops/console");
    await see("aside", "shop/db is isolated at egress");
    await see(".card", new RegExp(`NetworkPolicy shop/default-deny.*policies.yaml:${lineOf("  name: default-deny") - 3}YAML`));
    await see(".remedy pre", /name: allow-db-to-console.*port: 8443/s);
    await click(".denials a", "world → shop/db");
    await see("aside .badge", "denied");
    await see(".card", new RegExp(`NetworkPolicy shop/db.*policies.yaml:${lineOf("  name: db") - 3}YAML`));
    await click(".connections a", "ops/scanner → shop/api 9000/TCP (by a deny rule)");
    await see("aside h3", "Denied by the rule ingressDeny[0]");
    await see(".card", "CiliumNetworkPolicy shop/operators");
    await see(".place", `policies.yaml:${lineOf("  ingressDeny:") + 1}`);
    await see("mark", "app: scanner");
    await see("aside h3", "It would be allowed");
    await see(".remedy", "will not help");
  },

  async "trap 8: the panel of an audit says denied, and names the policy"() {
    await click(".denials a", /shop\/db → ops\/scanner ICMP \(audit\)/);
    await see("aside .notice", "audit mode");
    await see("aside h3", "Denied by default");
    await see(".card", "NetworkPolicy shop/default-deny");
  },

  async "a refused request has its path"() {
    await click(".denials a", "shop/api → rates.example.com");
    await see("aside .badge", "denied");
    await see("aside", /GET \S*\/admin/);
    await see("aside h3", "no HTTP rule of egress[1] matches");
    await see(".remedy pre", /matchName: rates.example.com.*path: \/admin/s);
    await audit("request");
  },

  async "a panel that opens leaves the focus in the filter"() {
    const flow = await find(".denials a", "world → shop/db").getAttribute("href");
    await find("form input").focus();
    await page.evaluate((hash) => (location.hash = hash), flow);
    await see(".card", "NetworkPolicy shop/db");
    assert.equal(await page.evaluate(() => document.activeElement.tagName), "INPUT");
  },

  async "the address holds the state"() {
    await click(".connections a", "ops/scanner → shop/api 9000/TCP (by a deny rule)");
    await filter("--from ops/ --to shop/");
    await page.waitForURL(/filter=/);
    await page.reload();
    await see("mark", "app: scanner");
    await see(".namespace", /ops.*2 workloads/);
    assert.equal(await page.locator(".node").count(), 4);
    await audit("verdict");
  },

  async "the policy page shows the selected pods and the effect of a change"() {
    await click(".card a");
    await see("aside h3", "Selects 3 pods");
    const yaml = await find("textarea").inputValue();
    await click("button", "my edit");
    await see(".diff", "nothing differs");
    await find("textarea").fill(yaml.replace("ingressDeny", "ingresDeny"));
    await click("button", "my edit");
    await see(".problem", "ingresDeny");
    await click("button", "deleted");
    await see(".diff", "ops/console ->");
    await find("textarea").fill(yaml.replace("app: scanner", "app: other"));
    await click("button", "my edit");
    await see(".diff .notice", "ops/scanner ->");
    assert.doesNotMatch(await find(".diff").innerText(), /--context/);
    await audit("policies");
  },

  async "an edit outlasts a moment without answers"() {
    await page.route("**/api/*", (call) => call.abort());
    await see("main .notice", "Out of date: weir ui does not answer");
    await see(".status.denied", "does not answer");
    await page.unrouteAll();
    await see(".status", "healthy");
    assert.match(await find("textarea").inputValue(), /app: other/);
  },

  async "an endpoint has a timeline"() {
    await click(".chips a", "shop/api");
    await see(".timeline", /policy\.swap.*ready/);
    await audit("endpoints");
  },

  async "the table is filtered and used by keyboard"() {
    await find("nav a", "Flows").press("Enter");
    await filter("--verdit deny");
    await see(".problem", "unknown flag: --verdit");
    await filter("--label 'app in (api)' --not --type end --proto tcp");
    await see("[role=row]", "default deny by shop/");
    for (const row of await page.locator("[role=rowgroup] > :not(.gap)").allTextContents()) assert.match(row, /shop\/api/);
    for (let i = 0; i < 4; i++) await page.keyboard.press("Tab");
    for (const row of [0, 1]) {
      await page.keyboard.press("ArrowDown");
      await see(`#row-${row}.selected`);
    }
    await see("aside .badge");
    await see(".tally", "paused");
    await audit("flows");
    await page.keyboard.press("Escape");
    await find("aside").waitFor({ state: "detached" });
  },

  async "the theme can be switched"() {
    const paper = () => page.evaluate(() => getComputedStyle(document.body).backgroundColor);
    const light = await paper();
    await click("button", "Theme");
    assert.notEqual(await paper(), light);
  },

  async "the page works through a relay"() {
    await page.goto(relayed);
    await click(".connections a", /ops\/scanner → shop\/db .*by a deny rule/);
    await see(".place", `policies.yaml:${lineOf("  ingressDeny:") + 1}`);
    await find("nav a", "Flows").press("Enter");
    await filter("--from scanner --verdict deny");
    await see("[role=row]", "shop/operators ingressDeny[0]");
  },

  async "the table puts a late flow in its place, but not after a step of the clock"() {
    const times = ["10:00:00.1", "10:00:00.3", "10:00:00.2", "09:00:00"];
    const lines = times.map((t, i) => JSON.stringify({ type: "node", time: `2020-01-01T${t}Z`, text: `line ${i}` }) + "\n");
    await page.route("**/api/stream*", (call) => call.fulfill({ body: lines.join("") }));
    await filter("--port 1");
    await see("[role=rowgroup]", /line 3.*line 1.*line 2.*line 0/);
    await page.unrouteAll();
  },

  async "the map shows loops, many ports and missing nodes"() {
    await page.goto(flood);
    await click(".namespace", "x");
    await click(".port.audit", "5×");
    await see(".connections", /Show all.*x\/p → x\/p 1\/TCP \(audit\)/);
    await see(".notice", "no answer from far");
  },

  // Only make soak limits the CPU time: on a busy machine the stream lasts longer, so the page draws more often.
  async "10,000 flows a second leave the page idle most of the time"() {
    await see(".status", "very busy");
    const devtools = await page.context().newCDPSession(page);
    await devtools.send("Performance.enable", { timeDomain: "threadTicks" });
    await browser.startTracing(page, { categories: ["toplevel"] });
    await page.evaluate(() => {
      window.longTasks = [];
      new PerformanceObserver((list) => longTasks.push(...list.getEntries().map((e) => e.duration))).observe({ type: "longtask" });
      location.hash = "view=flows";
    });
    await see(".gap", "7 events lost");
    const cpu = Object.fromEntries((await devtools.send("Performance.getMetrics")).metrics.map((m) => [m.name, m.value]));
    const longest = longestTask(JSON.parse(await browser.stopTracing()).traceEvents);
    console.log(`flows of 2 s: main thread ${cpu.TaskDuration} s of CPU, its longest task ${longest} ms`);
    console.log(`long tasks by the wall clock, in ms: [${await page.evaluate(() => longTasks)}]`);
    assert.ok(longest > 0 && longest < 500, "the page froze");
    if (process.env.WEIR_SOAK) assert.ok(cpu.TaskDuration < 1 && longest < 100);
    await see(".tally", "20,001 events; the newest 5,000 are kept");
    await see("[role=row]", "GET /<img src=x> 403");
    await find("[role=grid]").evaluate((grid) => (grid.scrollTop = grid.scrollHeight));
    await see("#row-4999");
    assert.ok((await page.locator("[role=row]").count()) < 50);
  },
};

try {
  for (const [name, step] of Object.entries(steps)) {
    console.log(name);
    await step();
  }
  assert.deepEqual(faults, []);
} catch (e) {
  console.log(faults, await page.locator("body").innerText());
  throw e;
} finally {
  await browser.close();
}
