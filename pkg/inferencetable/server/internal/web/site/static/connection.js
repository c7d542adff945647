// Copyright 2026 The Sidenote Authors
// SPDX-License-Identifier: Apache-2.0

// Every request of a script goes through fetchOwn, also those of htmx. So no page shows or parses a response that is
// not the table server's, such as a sign-in page. This file runs first, and the others use its functions.

"use strict";

const parseHTML = (text) => new DOMParser().parseFromString(text, "text/html");
const isHTML = (response) => response.headers.get("Content-Type")?.startsWith("text/html");

// A ResponseError has a phrase for the user about a response that has arrived. Any other error means that none has.
class ResponseError extends Error {}

const describeError = (error) => (error instanceof ResponseError ? error.message : "the server does not respond");

const signInNotice = () => document.getElementById("sign-in");

// The browser blocks a redirect to an identity provider, which then looks like a network error. Our icon is never
// redirected otherwise.
async function isRedirectedElsewhere() {
  const request = { redirect: "manual", signal: AbortSignal.timeout(5000) };
  const response = await fetch(document.querySelector("link[rel=icon]").href, request).catch(() => null);
  return response?.type === "opaqueredirect";
}

// fetchOwn returns a response of the table server, with any status, or throws.
async function fetchOwn(url, options) {
  let response;
  try {
    response = await fetch(url, options);
  } catch (error) {
    if (options?.signal?.aborted || !(await isRedirectedElsewhere())) throw error;
  }
  if (response?.headers.has("Sidenote-Authorized")) {
    signInNotice().hidden = true;
    return response;
  }

  response?.body?.cancel();
  const needsSignIn = !response || response.redirected || response.ok || [401, 403, 407].includes(response.status);
  if (!needsSignIn) throw new ResponseError(`a proxy in front of the server responded with status ${response.status}`);
  signInNotice().hidden = false;
  throw new ResponseError("you are not signed in");
}

// readError returns the message in an error response of the table server.
async function readError(response) {
  const text = await response.text();
  if (!isHTML(response)) return new ResponseError(text.trim());
  const page = parseHTML(text);
  return new ResponseError((page.querySelector("main :is(.empty p, [role=alert])") ?? page.body).textContent.trim());
}

// fetchOK is fetchOwn for a caller that can use only a success.
async function fetchOK(url, options) {
  const response = await fetchOwn(url, options);
  if (!response.ok) throw await readError(response);
  return response;
}

// fetchFragment is the fetch of htmx, which would swap in any response. An error becomes the event htmx:error,
// unless its page has the element that htmx selects.
async function fetchFragment(url, options, selector) {
  const response = await fetchOwn(url, options);
  if (response.ok) return response;
  if (selector && isHTML(response) && parseHTML(await response.clone().text()).querySelector(selector)) return response;
  throw await readError(response);
}

document.addEventListener("htmx:config:request", ({ detail: { ctx } }) => {
  ctx.fetch = (url, options) => fetchFragment(url, options, ctx.select);
});

// A part that loads after its page says why it is missing.
document.addEventListener("htmx:error", ({ target, detail: { ctx, error } }) => {
  if (ctx?.sourceEvent?.type === "load") target.textContent = `Not loaded: ${describeError(error)}`;
});
