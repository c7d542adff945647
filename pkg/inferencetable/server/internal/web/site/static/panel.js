// Copyright 2026 The Sidenote Authors
// SPDX-License-Identifier: Apache-2.0

// The panel shows the page of a request or a conversation beside the list. The address says which one: the parameter
// _open has the path of that page, and _pages and _as_of say which rows the list has. Each action changes the
// address, and render() then follows it, as it does for Back.

// The list is at the root of the UI, such as / or /sidenote/.
const root = location.pathname;
// The panel loads no other path, because a body must never be read as HTML.
const pagePath = /^(exchange|conversation)\/[^/\\?#]+$/;
const isPage = (path) => path.startsWith(root) && pagePath.test(path.slice(root.length));
// The parameters that belong to the page in the panel. It shares all others with the list.
const pageParameters = ["_format", "_day", "_page"];
// maxPages bounds the pages of the list that an address can load.
const maxPages = 200;
const wideScreen = matchMedia("(width > 64rem)");

const byID = (id) => document.getElementById(id);
const panel = byID("panel");
const content = byID("panel-content");
const listTitle = document.title;
const rowLinks = () => [...document.querySelectorAll("#exchanges .row-input")];
const olderLink = () => document.querySelector("#exchanges a[rel=next]");

// shownURL is the page in the panel, and rowID the ID of the link of its row, if the list has one.
let shownURL, rowID, loading;
// rowIndex outlasts a row that leaves the list, as when a new thumb no longer matches the filter.
let rowIndex = 0;
let isExtending = false;
let listedPages = 1;
// shownEntry is the entry of the browser's history that render() has followed last.
let shownEntry;
// warnedNotes are the unsaved notes for which the panel has stayed once.
let warnedNotes;

// pageURL returns the page that the address names, or null.
function pageURL() {
  const query = new URLSearchParams(location.search);
  const path = query.get("_open") ?? "";
  for (const name of ["_open", "_pages", "_as_of"]) query.delete(name);
  return isPage(path) ? new URL(`${path}?${query}${location.hash}`, location.origin) : null;
}

// mayLeave saves the notes in the panel. If that fails, the panel stays and shows why. At the next attempt it asks.
async function mayLeave() {
  if (unsavedThumbs().length === 0) return true;
  if (content.contains(document.activeElement)) panel.focus({ preventScroll: true });
  await thumbsSettled();
  const unsaved = unsavedThumbs();
  if (unsaved.length === 0) return true;

  unsaved[0].scrollIntoView({ block: "nearest" });
  const notes = JSON.stringify([shownURL, ...unsaved.map((form) => form.elements.note?.value)]);
  const hasWarned = notes === warnedNotes;
  warnedNotes = notes;
  if (!hasWarned || !confirm("Your thumb or note was not saved. Discard it?")) return false;
  shownURL = warnedNotes = null;
  content.replaceChildren();
  return true;
}

// navigate opens the target of a link. Without a link it closes the panel.
async function navigate(link, row) {
  if (!(await mayLeave())) return;
  const query = new URLSearchParams(location.search);
  for (const name of ["_open", ...pageParameters]) query.delete(name);
  if (listedPages > 1) query.set("_pages", listedPages);
  // New rows would push the open one off its page. A live list goes on once the panel is closed.
  const list = byID("exchanges");
  if (link || listedPages > 1) query.set("_as_of", list.dataset.asOf);
  else if (list.dataset.pollInterval) query.delete("_as_of");
  if (link) query.set("_open", link.pathname);
  for (const [name, value] of new URLSearchParams(link?.search)) {
    if (pageParameters.includes(name)) query.set(name, value);
  }
  const address = new URL(root + (link?.hash ?? ""), location.origin);
  address.search = query.toString().replaceAll("%2F", "/");
  if (address.href !== location.href) history.pushState({ row }, "", address);
  render();
}

async function fetchPage(url, signal) {
  const response = await fetchOwn(url, { signal });
  if (!isHTML(response)) throw await readError(response);
  const page = parseHTML(await response.text());
  page.getElementById("notice")?.remove();
  return page;
}

async function render() {
  const pages = Math.min(new URLSearchParams(location.search).get("_pages"), maxPages);
  while (wideScreen.matches && !isExtending && listedPages < pages && olderLink()) {
    if (!(await extendList())) break;
  }
  const url = pageURL();
  if (url && !wideScreen.matches) return location.replace(url);
  shownEntry = { state: history.state, address: location.href };

  const previousRow = byID(rowID);
  const links = rowLinks();
  // A link within the panel keeps the row. An address that was shared has only the path.
  const row = url && (byID(history.state?.row) ?? links.find((link) => link.pathname === url.pathname));
  rowID = row?.id;
  // The list changes its width, and with that the height of what is above the row.
  const anchor = row ?? previousRow;
  const top = anchor?.getBoundingClientRect().top;
  if (panel.hidden) content.replaceChildren();
  panel.hidden = !url;
  if (anchor) scrollBy(0, anchor.getBoundingClientRect().top - top);
  anchor?.closest("tr").scrollIntoView({ block: "nearest" });
  markRow();

  if (url) return load(url);
  loading?.abort();
  shownURL = null;
  document.title = listTitle;
  previousRow?.focus({ preventScroll: true });
}

// neighbour returns the link of the next row for 1, and of the previous one for -1.
function neighbour(direction) {
  return rowLinks()[byID(rowID) ? rowIndex + direction : rowIndex + Math.min(direction, 0)];
}

function markRow() {
  for (const [index, link] of rowLinks().entries()) {
    link.ariaCurrent = link.id === rowID ? "true" : null;
    if (link.id === rowID) rowIndex = index;
  }
  byID("panel-previous").disabled = !neighbour(-1);
  byID("panel-next").disabled = !neighbour(1) && !olderLink();
}

async function load(url) {
  const target = url.pathname + url.search;
  byID("panel-page").href = url;
  if (!document.activeElement.matches(".panel-bar :enabled")) panel.focus({ preventScroll: true });
  if (target !== shownURL) {
    shownURL = target;
    loading?.abort();
    const { signal } = (loading = new AbortController());
    // Until the next page has arrived, a click on a thumb would mark the previous one.
    content.inert = true;
    try {
      const page = await fetchPage(target, signal);
      signal.throwIfAborted();
      content.replaceChildren(...page.querySelector("main").childNodes);
      document.title = page.title;
    } catch (error) {
      if (signal.aborted) return;
      shownURL = null;
      showError(`The request cannot be loaded: ${describeError(error)}`);
    }
    content.inert = false;
    panel.scrollTop = 0;
    // The row of a conversation shows its latest answer.
    content.querySelector(".turns:last-child > :last-child")?.scrollIntoView({ block: "nearest" });
    htmx.process(content);
    document.dispatchEvent(new Event("panel:load"));
  }
  if (url.hash) byID(url.hash.slice(1))?.scrollIntoView({ block: "nearest" });
}

function showError(text) {
  const notice = Object.assign(document.createElement("p"), { className: "notice error", role: "alert" });
  notice.textContent = text;
  content.replaceChildren(notice);
}

// extendList adds the rows of the next page, and reports whether it could.
async function extendList() {
  isExtending = true;
  try {
    const page = await fetchPage(olderLink().href);
    const rows = page.querySelector("#exchanges tbody");
    if (!rows) throw new ResponseError(page.querySelector("main .empty p").textContent);
    byID("exchanges").dataset.isExtended = "true";
    document.querySelector("#exchanges tbody").append(...rows.children);
    olderLink().replaceWith(page.querySelector("#exchanges a[rel=next]") ?? "");
    listedPages++;
    document.dispatchEvent(new Event("panel:load"));
    return true;
  } catch (error) {
    shownURL = null;
    showError(`The next requests cannot be loaded: ${describeError(error)}`);
    return false;
  } finally {
    isExtending = false;
  }
}

// step opens the next row for 1, and the previous one for -1.
async function step(direction) {
  if (isExtending || !(await mayLeave())) return;
  if (direction > 0 && !neighbour(direction) && olderLink()) await extendList();
  const link = neighbour(direction);
  if (link && !panel.hidden) navigate(link, link.id);
}

function handleClick(event) {
  // The list is loaded again with its new rows, and the address keeps the panel open.
  const query = new URLSearchParams(location.search);
  for (const name of ["_pages", "_as_of"]) query.delete(name);
  if (!panel.hidden) event.target.closest(".new-rows")?.setAttribute("href", `${root}?${query}`);

  const link = event.target.closest("#exchanges .row-input, #panel-content a[href]");
  const isModified = event.ctrlKey || event.metaKey || event.shiftKey || event.altKey;
  if (!link || isModified || event.defaultPrevented || !wideScreen.matches || !isPage(link.pathname)) return;
  event.preventDefault();
  navigate(link, content.contains(link) ? rowID : link.id);
}

function handleKey(event) {
  const { key, target } = event;
  const isModified = event.ctrlKey || event.metaKey || event.shiftKey || event.altKey;
  if (panel.hidden || isModified || event.isComposing || document.querySelector("details[name=filter][open]")) return;
  if (target.closest("input, textarea")) {
    // The first Escape only leaves a note, and shows whether it was saved.
    if (key === "Escape") panel.focus({ preventScroll: true });
    return;
  }
  if (key === "Escape") return navigate(null);

  const direction = { ArrowDown: 1, ArrowRight: 1, j: 1, ArrowUp: -1, ArrowLeft: -1, k: -1 }[key];
  const overflows = target.scrollHeight > target.clientHeight || target.scrollWidth > target.clientWidth;
  const isScrollingText = overflows && target.matches("#panel-content [tabindex]");
  if (!direction || isScrollingText) return;
  event.preventDefault();
  event.stopPropagation();
  step(direction);
}

document.addEventListener("click", handleClick);
// This precedes the shortcuts of the list, and the closing of a menu.
document.addEventListener("keydown", handleKey, { capture: true });
document.addEventListener("htmx:after:swap", ({ target, detail }) => {
  markRow();
  // After Enter has saved a note, the arrow keys go on to the next request.
  const isNoteSaved = detail.ctx.sourceEvent?.submitter?.hidden && target.contains(document.activeElement);
  if (isNoteSaved) panel.focus({ preventScroll: true });
});
byID("panel-previous").addEventListener("click", () => step(-1));
byID("panel-next").addEventListener("click", () => step(1));
byID("panel-close").addEventListener("click", () => navigate(null));
addEventListener("popstate", async () => {
  // A link to a turn changes only the fragment, and keeps the forms.
  const url = pageURL();
  const isSamePage = url && url.pathname + url.search === shownURL;
  if (isSamePage || (await mayLeave())) render();
  else history.pushState(shownEntry.state, "", shownEntry.address);
});
wideScreen.addEventListener("change", render);
render();
