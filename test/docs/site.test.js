// Checks the built manual in Chromium; site_kernel_test.go starts it. Arguments: the browser, and the site's URL.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { chromium } from "../../cli/ui/node_modules/playwright-core/index.mjs";

const guides = { SNI: "l7", FQDN: "l7", "CNI chaining": "chained", BGP: "load-balancers", "web UI": "flows" };
const released = readFileSync("testdata/released-addresses.txt", "utf8").match(/^\w\S*/gm);

const [executablePath, site] = process.argv.slice(2);
const browser = await chromium.launch({ executablePath, args: ["--no-proxy-server", "--disable-gpu"] });
const page = await browser.newPage({ viewport: { width: 1440, height: 900 } });
page.setDefaultTimeout(120_000);
/** @type {string[]} */
const faults = [];
page.on("pageerror", (e) => faults.push(e.stack));
page.on("request", (r) => r.url().startsWith(site) || faults.push(`loaded ${r.url()}`));
page.on("response", (r) => r.status() < 400 || faults.push(`${r.url()} has status ${r.status()}`));

/** @param {string} name */
async function screenshot(name) {
  if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}.png`, animations: "disabled" });
}

/**
 * Runs in the browser, and follows all links and images within the site.
 * @param {string} start
 * @returns {Promise<{targets: number, broken: string[]}>}
 */
async function crawl(start) {
  const files = new Map();
  const referrers = new Map([[start, "the test"]]);
  const broken = [];
  for (const [target, referrer] of referrers) {
    const [url, anchor] = target.split("#");
    if (!files.has(url)) {
      const response = await fetch(url);
      if (!response.ok) broken.push(`${referrer} links to ${url}`);
      const file = new DOMParser().parseFromString(url.endsWith("/") ? await response.text() : "", "text/html");
      files.set(url, file);
      for (const element of file.querySelectorAll("a[href], img[src]")) {
        const { href } = new URL(element.getAttribute("href") ?? element.getAttribute("src"), url);
        if (href.startsWith(start)) referrers.set(href, url);
      }
      for (const { textContent } of file.querySelectorAll("article p")) {
        if (/```|\| --- \|/.test(textContent)) broken.push(`${url} shows Markdown: ${textContent}`);
      }
    }
    if (anchor && !files.get(url).getElementById(decodeURIComponent(anchor))) broken.push(`${referrer} links to ${target}`);
  }
  return { targets: referrers.size, broken };
}

/**
 * @param {string} words
 * @returns {Promise<string>} the path of the first result
 */
async function search(words) {
  const input = page.locator(".md-search__input");
  const first = page.locator(".md-search-result__link").first();
  // The theme reads the query when a key is released.
  await input.fill("");
  await input.press("End");
  await first.waitFor({ state: "detached" });
  await input.fill(words);
  await input.press("End");
  return new URL(await first.getAttribute("href"), site).pathname;
}

/**
 * Opens an address, and follows its redirect.
 * @param {string} address
 * @returns {Promise<boolean>} whether the browser arrives at a heading
 */
async function leadsToSection(address) {
  await page.goto(site + address, { waitUntil: "commit" });
  await page.locator(".md-footer").waitFor({ state: "attached" });
  return page.evaluate(() => document.getElementById(location.hash.slice(1)) != null);
}

try {
  await page.goto(site);
  assert.equal(await page.locator(".md-header").evaluate((e) => getComputedStyle(e).position), "sticky", "the styles are missing");
  const { targets, broken } = await page.evaluate(crawl, site);
  assert.ok(targets > 300, `only ${targets} pages and anchors were found`);
  faults.push(...broken);

  await page.locator(".md-search-result__meta", { hasText: "Type to start searching" }).waitFor({ state: "attached" });
  for (const [words, guide] of Object.entries(guides)) {
    const found = await search(words);
    if (found != `/${guide}/`) faults.push(`a search for ${words} finds ${found} before /${guide}/`);
    await screenshot(`search-${guide}`);
  }
  for (const address of released) {
    if (!(await leadsToSection(address))) faults.push(`a release prints ${address}, which leads to no section`);
  }
  assert.ok(!(await leadsToSection("ui/#no-such-section")));

  for (const path of ["chained/#install", "helm-values/", "security/#known-gaps", "#weir-cilium-and-calico"]) {
    await page.goto(site + path);
    await screenshot(`page-${path.match(/\w+/)[0]}`);
  }
  assert.deepEqual(faults, []);
} finally {
  await browser.close();
}
