// Drives the map of large clusters, and the page of a folder, in Chromium; test/hubble starts it.
// Arguments: the browser, and a JSON file with the sites. SCREENSHOTS names a folder for pictures.
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import axe from "axe-core";
import { chromium } from "playwright-core";

const { small, large, tangle, month, busy, mesh, folder } = JSON.parse(readFileSync(process.argv[3], "utf8"));
const browser = await chromium.launch({ executablePath: process.argv[2], args: ["--no-proxy-server", "--disable-gpu"] });
const page = await browser.newPage({ viewport: { width: 1440, height: 900 }, permissions: ["clipboard-read", "clipboard-write"] });
page.setDefaultTimeout(120_000);
const smallestText = 6.9; // pixels: a tag, at the scale below which a level is a matrix
const faults = [];
page.on("pageerror", (e) => faults.push(e.stack));

const find = (selector, hasText) => page.locator(selector, { hasText }).first();
const see = (selector, text) => find(selector, text).waitFor();
const click = (selector, text) => find(selector, text).click();
const choose = (menu, label) => find(`select[aria-label=${menu}]`).selectOption({ label });

async function enter(title) {
  await click(`:is(.namespace, .workload)[title="${title}"]`);
  await see(".trail", title);
}

// measure returns the size of the smallest text on the screen, and throws if parts of the map are covered.
await page.addInitScript(() => (window.measure = () => {
  const boxes = [...document.querySelectorAll(".node, .port")].map((e) => e.getBoundingClientRect());
  const overlap = (a, b) => a != b && a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
  if (boxes.some((a) => boxes.some((b) => overlap(a, b)))) throw new Error(`cards or labels overlap at ${location.hash}`);
  const texts = [...document.querySelectorAll("body *")].filter((e) => e.firstChild?.nodeType == Node.TEXT_NODE && e.getBoundingClientRect().height > 0);
  return Math.min(...texts.map((e) => (parseFloat(getComputedStyle(e).fontSize) * e.getBoundingClientRect().height) / e.offsetHeight));
}));

async function look(name) {
  if (process.env.SCREENSHOTS) {
    await page.mouse.move(0, 0);
    await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}.png` });
  }
  assert.ok((await page.evaluate(() => window.measure())) >= smallestText, name);
}

// crawl runs in the page. It clicks each namespace, and each workload that still has a pair without a link.
// The third click would be on that link.
async function crawl(pairs) {
  const missing = new Set(pairs);
  const all = (selector) => [...document.querySelectorAll(selector)];
  const follow = (a) => new Promise((done) => (addEventListener("hashchange", done, { once: true }), a.click()));
  let smallest = window.measure();
  const enter = async (kind, title) => {
    await follow(all(`.${kind}[title="${title}"]`)[0]);
    for (const a of all('.connections a[href*="flow="]')) missing.delete(a.title);
    smallest = Math.min(smallest, window.measure());
  };
  for (const namespace of new Set(all(".namespace").map((card) => card.title))) {
    await enter("namespace", namespace);
    for (const workload of all(".workload").map((card) => card.title)) {
      if (![...missing].some((pair) => pair.startsWith(`${namespace}/${workload} `))) continue;
      await enter("workload", workload);
      await follow(all(".trail a")[1]);
    }
    await follow(all(".trail a")[0]);
  }
  return { missing: [...missing], smallest };
}

async function reachAll(site, workloads) {
  assert.equal(new Set(site.pairs.flatMap((pair) => pair.split(" → "))).size, workloads);
  await page.goto(site.url);
  await see(".namespace");
  await look(`${workloads}-namespaces`);
  const { missing, smallest } = await page.evaluate(crawl, site.pairs);
  console.log(`  ${new Set(site.pairs).size} pairs; the smallest text has ${smallest.toFixed(1)} px`);
  assert.deepEqual(missing, []);
  assert.ok(smallest >= smallestText);
  await enter("shop");
  await look(`${workloads}-shop`);
}

// These would cut the scrapes of shop/db. The port of pay/ledger has a name, which nothing here resolves.
const unappliedPolicies = `apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: db, namespace: shop}
spec:
  podSelector: {matchLabels: {app: db}}
  ingress: [{ports: [{port: 5432}]}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: ledger, namespace: pay}
spec:
  podSelector: {matchLabels: {app: ledger}}
  ingress: [{ports: [{port: http}]}]
`;
const writeUnapplied = (text) => writeFileSync(`${busy.path}/policies.yaml`, text);

const steps = {
  async "each peer has a card, apart from the local namesakes of its pods"() {
    await page.goto(mesh.url);
    await see('.namespace[title="(cluster west)"] small', "2 workloads");
    assert.deepEqual((await page.$$eval(".node", (cards) => cards.map((c) => c.title))).sort(), ["(cluster north)", "(cluster west)", "shop"]);
    await look("mesh");

    await enter("(cluster west)");
    await see('.workload[title="pay/api"]');
    await enter("shop/api");
    assert.deepEqual(await page.$$eval(".connections a", (all) => all.map((a) => a.title)), ["shop/web → shop/api@west"]);

    await click(".trail a", "All namespaces");
    await enter("(cluster north)");
    await click(".connections a", "shop/web@north → shop/api 8080");
    await see("aside", "io.cilium.k8s.policy.cluster: north");
    await look("mesh-denial");

    await click("nav a", "Flows");
    await see("[role=row]", "shop/web-0a@north");
    assert.equal(await page.locator("[role=row]", { hasText: "@west" }).count(), 0);
  },

  async "30 days come from the history, with modes and gaps"() {
    await page.goto(`${month.url}#since=1h&hide=none`);
    await see(".coverage", "60 minutes");
    await choose("Time", "Last 30 days");
    await see(".coverage.notice", /2 nodes.*30 days.*node n2 did not record for 1h/);
    for (const [namespace, mode] of [["pay", "audit"], ["data", "mixed"]]) await see(`.node[title=${namespace}] .mode`, mode);
    await see('.node[title="(nodes)"]');
    await see('.node[title="(outside)"]', "<b>bank.test");
    await see(".connections", "<b>bank.test");
    await look("month-namespaces");
  },

  async "no allowed arrow covers an audited one"() {
    await see(".node[title=pay] .alarm.audited", "1");
    assert.equal(await page.locator(`.arrow[d="${await find(".arrow.audit").getAttribute("d")}"]`).count(), 1);
  },

  async "a CronJob has one card, and an old denial its explanation"() {
    await enter("shop");
    await see(".trail .mode", "enforce");
    assert.deepEqual(await page.locator(".workload b").allTextContents(), ["api", "backup", "db", "web"]);
    await look("month-shop");
    await click(".denials a", "billing/report → shop/db");
    await see("aside", /Seen on 1 of 31 days.*shop\/guard/s);
    await see(".remedy pre", /app: db.*app: report/s);
    await look("month-denial");
  },

  async "the last hour has more than the ring, and the open connections"() {
    await choose("Time", "Last hour");
    await see(".coverage.muted", "60 minutes");
    await see(".connections", "shop/web → shop/api");
    assert.equal(await page.locator(".denials").count(), 0);
    await click(".connections a", "shop/api → shop/db");
    await see("aside", "open now");
    await look("month-hour");
  },

  async "the history is filtered, or the map says that it has only the ring"() {
    await page.goto(`${month.url}#since=168h&filter=--port 9090`);
    await see(".connections h2", "1 connection, 1 audited");
    await page.goto(`${month.url}#since=168h&filter=--policy guard`);
    await see(".coverage.notice", "cannot be filtered by policy");
    await page.goto(tangle.url);
    await see(".coverage.notice", "keeps no history");
  },

  async "an audit that was allowed later is not yellow, and many ports are one range"() {
    writeUnapplied(unappliedPolicies);
    await page.goto(`${busy.url}#namespace=shop&hide=none`);
    await see(".connections h2", /^16 connections,\s+1 would be cut,\s+1 denied,\s+1 not judged,\s+1 audited$/);
    await see(".denials", "shop/web → shop/api 8443/TCP (audit)");
    await see(".connections li:not(.denials)", "shop/web → shop/api 8080/TCP");
    await see(".connections", "30000-31100/TCP (12 folded)");
    await look("busy-shop");
    await page.getByLabel("Fold ports").click();
    await see(".connections h2", /^27 connections/);
    await page.goBack();
  },

  async "the map tells settled workloads from changing ones"() {
    await see(".node[title=db] .settled-tag", "settled");
    await see(".node[title=data] .settled-tag", "1 changing");
    await see(".settled-summary", "4 of 4 workloads are settled");
    await enter("data");
    await see(".node[title=files] .settled-tag", "still changing");
    await see(".settled-summary", /0 of 1 workload.*data\/files \(new ports until/s);
    await enter("shop");
  },

  async "probes, scrapes and DNS are marks, unless they are denied or would be cut"() {
    await page.goto(`${busy.url}#namespace=shop&hide=probes,scrapes`);
    await see(".switches p", "5 connections marked");
    for (const [label, marked] of [["Scrapes", 3], ["Scrapes", 5], ["DNS", 8]]) {
      await page.locator(".switches").getByLabel(label).click();
      await see(".switches p", `${marked} connections marked`);
    }
    await page.reload();
    await see(".switches p", "8 connections marked; 2 may need action");
    await see(".node[title=api] .letters", "DSN");
    await see(".connections h2", /^8 connections/);
    await see(".denials", "shop/sync → kube-system/resolver 53/TCP (denied)");
    await see(".denials", "ops/collector → shop/db 9100/TCP (would be cut)");
    await look("busy-hidden");
    await page.evaluate(axe.source);
    assert.deepEqual(await page.evaluate(async () => (await window.axe.run(document, { preload: false })).violations.map((v) => v.id)), []);
  },

  async "unapplied files show what they would cut, and what cannot be judged"() {
    await see(".unapplied", /would cut 1 connection.*1 connection cannot be judged/s);
    await click(".denials a", "not judged");
    await see(".effects", "a rule names a port");
    await click(".port.cut", "9100");
    await see(".effects", /cut: ingress: .*shop\/db/);
    await look("busy-cut");
    await click(".unapplied a.cut");
    await see(".connections h2", /^1 connection,\s+1 would be cut$/);
  },

  async "a reload reads the files again"() {
    writeUnapplied(unappliedPolicies.replace("ingress:", "ingres:"));
    await page.goto(busy.url);
    await see(".unapplied.problem", /was not judged.*ingres/s);
    writeUnapplied(unappliedPolicies.replace("{port: 5432}", "{port: 5432}, {port: 9100}"));
    await page.reload();
    await see(".unapplied", "would cut no recorded connection");
  },

  async "pairs that cross many namespaces are drawn"() {
    await reachAll(tangle, 20);
    for (const namespace of new Set(tangle.pairs.map((pair) => pair.split("/")[0]))) {
      await choose("Namespace", namespace);
      await see(".trail", namespace);
      assert.equal(await page.locator(".arrow, .cell").count(), tangle.pairs.filter((pair) => pair.includes(`${namespace}/`)).length);
    }
  },

  async "600 workloads are legible, and each pair is within three clicks"() {
    await reachAll(large, 600);
    await click(".trail a");
    await see('.cell.denied[title^="data/cron → team-9/db"]');
    await choose("Namespace", "batch");
    await see(".trail", "batch");
    await look("600-batch");
    await enter("nightly-report-generator-118");
    await click(".port", "5432");
    await see("aside h2", "batch/nightly-report-generator-118-0 → data/db-0");
  },

  async "so are 60 workloads"() {
    await reachAll(small, 60);
  },

  async "the label of a denial leads to its policy"() {
    await click('.port[title="data/cron → shop/db 5432/TCP denied"]');
    await see(".remedy pre", /kind: CiliumNetworkPolicy.*app: db.*namespace: data.*5432/s);
    await look("60-denial");
  },

  async "the menus narrow the map, and the address holds them"() {
    await enter("db");
    await see(".connections", "shop/cron → shop/db");
    await look("60-workload");
    await choose("Time", "Last hour");
    await see(".connections h2", "4 connections, 1 denied");
    await choose("Verdict", "Denied");
    await see(".connections h2", "1 connection, 1 denied");
    await page.reload();
    await see(".trail", "shop › db");
    assert.deepEqual(await page.$$eval("select", (menus) => menus.map((m) => m.value)), ["shop", "denied", "1h"]);
    await page.goBack();
    await see(".connections h2", "4 connections, 1 denied");
  },

  async "the menus narrow the flows, and a ClientHello has its name and reason"() {
    await choose("Verdict", "Denied");
    await see(".connections h2", "1 connection");
    await click("nav a", "Flows");
    await see(".tally", /^2 events/);
    await click("[role=row]", /TLS cards.example.com.*no rule allows the server name/);
    await see("aside", "The proxy reports: no rule allows the server name");
    await see(".remedy pre", /serverNames:\s+- cards.example.com/);
    await look("tls");
  },

  async "a folder has a table, in which a deny rule gets no policy"() {
    await page.goto(folder.url);
    await page.getByRole("heading", { name: /^Unprotected: \d+ of/ }).waitFor();
    await click('.cell[title="ops/scanner → shop/api 9000/TCP denied at ingress"]');
    await see("mark", "app: scanner");
    await see(".remedy", /will not help.*ingressDeny\[0\]/);
    assert.equal(await page.locator(".remedy pre").count(), 0);
  },

  async "the copied policies allow their cell and no other"() {
    const open = await page.locator("a.cell.allowed").count();
    await click('.cell[title="shop/frontend → shop/db 5432/TCP denied at both"]');
    await click(".remedy button", "Copy");
    await see(".remedy button", "Copied");
    await look("folder-table");
    await page.evaluate(axe.source);
    assert.deepEqual(await page.evaluate(async () => (await window.axe.run({ exclude: ["tbody tr + tr"] }, { preload: false })).violations.map((v) => v.id)), []);
    writeFileSync(`${folder.path}/copied.yaml`, await page.evaluate(() => navigator.clipboard.readText()));
    await page.reload();
    await see('.cell.chosen[title="shop/frontend → shop/db 5432/TCP allowed"]');
    assert.equal(await page.locator("a.cell.allowed").count(), open + 1);
  },

  async "a folder has a map"() {
    await click("nav a", "Map");
    await enter("shop");
    await look("folder-map");
    await click(".connections a", "shop/api → shop/db 5432");
    await see("aside h3", "Allowed by the rule");
  },

  async "a folder that has become wrong shows its problem"() {
    writeFileSync(`${folder.path}/copied.yaml`, readFileSync(`${folder.path}/copied.yaml`, "utf8").replace("policyTypes", "policyTipes"));
    await page.reload();
    await see(".problem, .unread", "policyTipes");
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
