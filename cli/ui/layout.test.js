// Checks in Chromium that the map can be read and used; test/hubble starts it. Arguments: the browser, and the pages of
// a recorded month, of that month with a hostNetwork client and open pods, of 25 workloads and of 40 namespaces.
// SCREENSHOTS names a folder for pictures.
import assert from "node:assert/strict";
import axe from "axe-core";
import { chromium } from "playwright-core";

const [executablePath, recorded, month, store, forty] = process.argv.slice(2);
const browser = await chromium.launch({ executablePath, args: ["--no-proxy-server", "--disable-gpu"] });
const laptop = { width: 1280, height: 800 };
const desktop = { width: 1920, height: 1080 };
const page = await browser.newPage({ viewport: laptop });
page.setDefaultTimeout(120_000);
const faults = [];
page.on("pageerror", (e) => faults.push(e.stack));

const find = (selector, hasText) => page.locator(selector, { hasText }).first();
const see = (selector, text) => find(selector, text).waitFor();
const click = (selector, text) => find(selector, text).click();
const countOf = (selector) => page.locator(selector).count();
const settle = () => page.evaluate(() => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))));

async function open(url, selector) {
  await page.goto("about:blank");
  await page.goto(url);
  await see(selector);
  await see(".settled-summary");
  await settle();
}

/** Returns the position of each card on the screen. */
async function positions() {
  await settle();
  return page.$$eval(".node", (cards) => cards.map((c) => `${c.title} ${c.getBoundingClientRect().x} ${c.getBoundingClientRect().y}`));
}

/** Returns the titles of the elements that the map's frame does not show in full. */
async function outOfView(selector) {
  await settle();
  return page.$$eval(selector, (all) => {
    const frame = document.querySelector(".map").getBoundingClientRect();
    const isInside = (box) => box.left >= frame.left && box.right <= frame.right && box.top >= frame.top && box.bottom <= Math.min(frame.bottom, innerHeight);
    return all.filter((e) => !isInside(e.getBoundingClientRect())).map((e) => e.title);
  });
}

/** Runs in the page. It counts the pairs of drawn arrows that cross, and the arrows that pass through a card. */
function measureArrows() {
  const lines = [...document.querySelectorAll(".arrow")].map((path) => {
    const steps = Math.ceil(path.getTotalLength() / 10);
    return Array.from({ length: steps + 1 }, (_, i) => path.getPointAtLength((i * path.getTotalLength()) / steps)).map(({ x, y }) => ({ x, y }));
  });

  const isLeft = (a, b, p) => (b.x - a.x) * (p.y - a.y) > (b.y - a.y) * (p.x - a.x);
  const meet = (a, b, c, d) => isLeft(a, b, c) != isLeft(a, b, d) && isLeft(c, d, a) != isLeft(c, d, b);
  const cross = (s, t) => s.some((b, i) => i > 0 && t.some((d, k) => k > 0 && meet(s[i - 1], b, t[k - 1], d)));

  const cards = [...document.querySelectorAll(".node")].map((c) => ({ x: c.offsetLeft, y: c.offsetTop, width: c.offsetWidth, height: c.offsetHeight }));
  const isCovered = (p) => cards.some((c) => Math.abs(p.x - c.x) < c.width / 2 - 1 && Math.abs(p.y - c.y) < c.height / 2 - 1);
  return {
    arrows: lines.length,
    crossings: lines.flatMap((s, i) => lines.slice(0, i).filter((t) => cross(s, t))).length,
    throughCards: lines.filter((line) => line.some(isCovered)).length,
  };
}

async function checkLayout(name, crossingsBelow) {
  await click("button", "Arrange");
  await click("button", "+");
  await click("button", "Fit");
  assert.deepEqual(await outOfView(".node"), []);

  const { arrows, crossings, throughCards } = await page.evaluate(measureArrows);
  console.log(`  ${name}: ${await countOf(".node")} cards, ${arrows} arrows, ${crossings} crossings`);
  assert.ok(crossings < crossingsBelow);
  assert.equal(throughCards, 0);
}

async function checkAccessibility() {
  await page.mouse.move(0, 0);
  await page.evaluate(axe.source);
  const violations = await page.evaluate(async () => (await window.axe.run(document, { preload: false, resultTypes: ["violations"] })).violations);
  assert.deepEqual(violations.map((v) => `${v.id}: ${v.nodes[0].html}`), []);
}

/** Lets the server's map have further flows, each as client, server, port and the counts. */
const addFlows = (flows) => page.route("**/api/map*", async (call) => {
  const json = await (await call.fetch()).json();
  const end = (name) => ({ namespace: name.split("/")[0], name: name.split("/")[1] });
  for (const [from, to, port, counts] of flows) {
    const flow = `${from} ${to} ${port}`;
    json.edges.push({ source: end(from), destination: end(to), port, flow, ...counts });
    if (port == "53/UDP") json.routine[flow] = "dns";
  }
  await call.fulfill({ json });
});

async function takePictures() {
  const denial = async () => {
    await click(".denials a", "shop/orders-migrate →");
    await see(".remedy");
  };
  const views = [
    ["namespaces", month], ["shop", `${month}#namespace=shop`], ["workload", `${month}#namespace=shop&workload=orders`], ["db", `${month}#namespace=db`],
    ["denial", month, denial], ["store", `${store}#namespace=store&as=map`], ["forty", forty], ["forty-map", `${forty}#as=map`],
  ];
  for (const [name, url, prepare] of views) {
    for (const size of [laptop, desktop]) {
      await page.setViewportSize(size);
      await open(url, ".namespace, .workload");
      await prepare?.();
      await page.mouse.move(0, 0);
      for (const colorScheme of ["dark", "light"]) {
        await page.emulateMedia({ colorScheme });
        await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}-${size.width}-${colorScheme}.png` });
      }
    }
  }

  await page.setViewportSize({ width: 1440, height: 900 });
  await open(month, ".open-tag");
  await denial();
  await page.mouse.move(0, 0);
  await page.screenshot({ path: `${process.env.SCREENSHOTS}/page.png` });
  await page.setViewportSize(laptop);
}

const steps = {
  async "a month's namespaces fit the window, with few crossings"() {
    await open(recorded, ".node");
    assert.deepEqual(await outOfView(".node"), []);
    await checkLayout("the month", 15);

    await open(month, ".node");
    await checkLayout("with the arrows of its ingress controller", 18);
    await checkAccessibility();
  },

  async "routine calls are marks, and the API server is no namespace"() {
    await see(".node[title=airflow] .letters", "DA");
    assert.equal(await countOf(".node[title=default]"), 0);
    await page.getByLabel("API server").click();
    await see(".connections", "airflow/airflow-scheduler → kube-apiserver");
    await page.goBack();
    await see(".node[title=airflow] .letters", "DA");
  },

  async "cards show open workloads and a client with hostNetwork, and gaps of seconds get no banner"() {
    await see(".node[title=shop] .open-tag", "2 open");
    assert.equal(await countOf(".node[title=db] .open-tag"), 0);
    await see('.node[title="(nodes)"]', "haproxy-ingress");
    await see(".coverage.muted", "did not record");
    assert.equal(await countOf(".notice"), 0);
  },

  async "the pointer drags the map without following a card, and the keys move it"() {
    const before = await positions();
    await find(".node[title=shop]").hover();
    await page.mouse.down();
    await page.mouse.move(100, 300, { steps: 3 });
    await page.mouse.up();
    assert.notDeepEqual(await positions(), before);
    assert.doesNotMatch(page.url(), /namespace=/);

    await find(".viewport").press("0");
    assert.deepEqual(await positions(), before);
    for (const key of "++++") await page.keyboard.press(key);
    const [hidden] = await outOfView(".node");
    await find(`.node[title="${hidden}"]`).focus();
    assert.deepEqual(await outOfView(".node:focus"), []);
  },

  async "a selected connection stays in view beside its panel"() {
    for (const key of "++") await page.keyboard.press(key);
    await click(".denials a", "shop/orders →");
    await see("aside .badge", "denied");
    assert.equal(await countOf(".node.near"), 2);
    assert.deepEqual(await outOfView(".node.near, .port.chosen"), []);
    await page.keyboard.press("Escape");
  },

  async "a click on an arrow explains it, and names the workload behind a node"() {
    await click("button", "Fit");
    await settle();
    const point = await page.locator("svg a", { hasText: "remote-node → wiki/" }).locator(".arrow").evaluate((path) => {
      const { x, y } = path.getPointAtLength(path.getTotalLength() - 25).matrixTransform(path.getScreenCTM());
      return { x, y };
    });
    await page.mouse.click(point.x, point.y);
    await see("aside", /wiki-web.*may be ingress\/haproxy-ingress/s);
  },

  async "calls between replicas are a loop"() {
    await open(`${month}#namespace=db`, ".node");
    await page.locator("svg a", { hasText: "db/pg → db/pg" }).waitFor({ state: "attached" });
  },

  async "25 workloads have few crossings"() {
    await open(`${store}#namespace=store&as=map`, ".node");
    await checkLayout("25 workloads", 36);
  },

  async "later flows move no card, and a denied or audited DNS call is an arrow"() {
    await page.mouse.move(0, 0);
    const before = await positions();
    await addFlows([
      ["store/new", "store/cart", "80/TCP", { allowed: 1 }],
      ["store/web", "store/orders-db", "5432/TCP", { allowed: 1 }],
      ["store/cart", "dns/server", "53/UDP", { denied: 1 }],
      ["store/users", "dns/server", "53/UDP", { audited: 1 }],
    ]);
    await see("button.set", "Arrange");
    assert.deepEqual((await positions()).filter((p) => !/^(new|dns) /.test(p)), before);
    assert.equal((await page.evaluate(measureArrows)).throughCards, 0);
    assert.equal(await countOf('svg a[href*="cart+%E2%86%92+dns"] .arrow.denied, svg a[href*="users+%E2%86%92+dns"] .arrow.audit'), 2);

    await click("button", "Arrange");
    await find("button.set").waitFor({ state: "detached" });
    await page.unrouteAll({ behavior: "wait" });
  },

  async "40 namespaces open as a matrix, whose cells lead to their connections"() {
    await open(forty, ".calls");
    await see(".calls tr:has(th [title=docs]) .open-tag");
    await click('.cell.denied[title^="etl/worker → accounts/api"]');
    await see("aside h2", "etl/worker");
    const [cell, column] = await Promise.all([".cell.chosen", "thead [title=accounts]"].map((selector) => find(selector).boundingBox()));
    assert.ok(Math.abs(cell.x - column.x) < 2, "the cell lies in its server's column");
    await page.keyboard.press("Escape");
  },

  async "their map has few crossings too"() {
    await click(".tools button", "Map");
    await checkLayout("40 namespaces", 36);
  },
};

try {
  if (process.env.SCREENSHOTS) await takePictures();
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
