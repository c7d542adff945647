// Copyright 2026 The Sidenote Authors
// SPDX-License-Identifier: Apache-2.0

"use strict";

// This locale writes "21 Dec" and 24 hours, as the server does.
const newTimeFormat = (options) => new Intl.DateTimeFormat("en-GB", options);
const dateOptions = { day: "numeric", month: "short" };
const clockOptions = { hour: "2-digit", minute: "2-digit" };

// A group keeps the color that it had first, whatever its rank under another filter. When all colors have an owner, a
// new group takes the last one whose owner is not in the chart.
function paintGroups(container) {
  const numColors = 8;
  const key = `colors by ${container.dataset.groupBy}`;
  const owners = JSON.parse(localStorage.getItem(key)) ?? [];
  const shown = [...container.querySelectorAll(".legend [data-group]")].map((entry) => entry.dataset.group);
  for (const group of shown.filter((group) => !owners.includes(group))) {
    const free = owners.length < numColors ? owners.length : owners.findLastIndex((owner) => !shown.includes(owner));
    owners[free] = group;
  }
  localStorage.setItem(key, JSON.stringify(owners));
  for (const element of container.querySelectorAll("[data-group]")) {
    element.className = `series-${owners.indexOf(element.dataset.group) + 1}`;
  }
}

// Ticks are round numbers. All other numbers arrive as texts, from the server's formatter.
function formatValueTick(value, unit) {
  const number = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 }).format;
  if (unit === "count" || value === 0) return number(value);
  if (unit === "share") return `${number(100 * value)} %`;
  if (unit === "ms" && value >= 1000) return `${number(value / 1000)} s`;
  return `${number(value)} ${unit}`;
}

function formatTimeTick(time, intervalMS) {
  const monthMS = 28 * 24 * 3600 * 1000;
  const isMidnight = new Date(time).setHours(0, 0, 0, 0) === time;
  if (intervalMS >= monthMS) return newTimeFormat({ month: "short", year: "numeric" }).format(time);
  if (isMidnight) return newTimeFormat(dateOptions).format(time);
  return newTimeFormat(intervalMS < 60_000 ? { timeStyle: "medium" } : clockOptions).format(time);
}

// seriesHeights returns where each bar ends, or where each line passes.
function seriesHeights({ kind, series }) {
  const minBarShare = 0.015;
  if (kind === "lines") return series.map(({ values }) => values);
  const sums = [];
  const stack = (value, i) => (value ? (sums[i] = value + (sums[i] ?? 0)) : null);
  const heights = series.map(({ values }) => (kind === "stack" ? values.map(stack) : values));
  // A single failure stays visible.
  const minHeight = minBarShare * Math.max(...heights.flat());
  return heights.map((values) => values.map((value) => (value ? Math.max(value, minHeight) : null)));
}

// <time-chart data-chart="JSON"> draws a chart of chart.go with uPlot, in the colors of the legend beside it.
class TimeChart extends HTMLElement {
  static observedAttributes = ["data-chart"];

  #observer = new ResizeObserver(() => this.#draw());
  #plot;
  #chart;
  #bounds;

  connectedCallback() {
    this.redraw();
  }

  attributeChangedCallback() {
    this.redraw();
  }

  disconnectedCallback() {
    this.#observer.disconnect();
    this.#plot?.destroy();
  }

  // An observer reports the size once after it starts, when htmx has also updated the legend.
  redraw() {
    this.#observer.disconnect();
    this.#observer.observe(this);
  }

  get #legend() {
    return [...this.parentElement.querySelectorAll(".legend li")];
  }

  #draw() {
    try {
      paintGroups(this.closest("[data-group-by]"));
    } catch {
      // The chart has no groups, or the user has forbidden storage. The colors then follow the ranks.
    }
    this.#plot?.destroy();
    this.#chart = JSON.parse(this.dataset.chart);
    this.#bounds = this.#chart.axis.bounds.map(Date.parse);
    const middles = this.#bounds.slice(1).map((end, i) => (this.#bounds[i] + end) / 2);
    const layers = seriesHeights(this.#chart).map((heights, i) => ({ heights, options: this.#seriesOptions(i) }));
    if (this.#chart.kind !== "bars") layers.reverse();

    const tooltip = Object.assign(document.createElement("div"), { className: "tooltip", hidden: true });
    const options = {
      width: this.clientWidth,
      height: this.clientHeight,
      ms: 1,
      padding: [this.#chart.marks ? 18 : 6, 0, 0, 0],
      legend: { show: false },
      scales: {
        x: { range: () => [this.#bounds[0], this.#bounds.at(-1)] },
        y: { range: (_, _lowest, highest) => [0, highest ? uPlot.rangeNum(0, highest, 0.05, true)[1] : 1] },
      },
      axes: this.#axesOptions(),
      series: [{}, ...layers.map((layer) => layer.options)],
      cursor: { y: false, points: { show: false }, drag: { setScale: false, dist: 4 } },
      hooks: {
        draw: [(plot) => this.#drawMarks(plot)],
        setCursor: [(plot) => this.#showTooltip(plot, tooltip)],
        setSelect: [(plot) => this.#zoom(plot.select.left, plot.select.left + plot.select.width)],
      },
    };
    this.#plot = new uPlot(options, [middles, ...layers.map((layer) => layer.heights)], this);
    this.#plot.root.append(tooltip);
    // uPlot stops the click that ends a drag.
    this.#plot.over.addEventListener("click", ({ offsetX }) => this.#zoom(offsetX, offsetX));
  }

  #seriesOptions(index) {
    const color = getComputedStyle(this.#legend[index], "::before").backgroundColor;
    if (this.#chart.kind !== "lines") {
      return { fill: color, width: 0, paths: uPlot.paths.bars({ size: [0.8, Infinity] }), points: { show: false } };
    }
    // A value without neighbours has no line.
    const { values } = this.#chart.series[index];
    const isKnown = (i) => Number.isFinite(values[i]);
    const lonely = [...values.keys()].filter((i) => isKnown(i) && !isKnown(i - 1) && !isKnown(i + 1));
    return { stroke: color, width: 2, points: { show: false, filter: lonely, size: 5, fill: color } };
  }

  #axesOptions() {
    const style = getComputedStyle(this);
    const line = { stroke: style.borderColor, width: 1 };
    const isSparkline = this.clientHeight < 40;
    const common = { show: !isSparkline, stroke: style.color, font: `${style.fontSize} ${style.fontFamily}`, gap: 4 };
    const isWhole = ["count", "ms"].includes(this.#chart.unit);
    // A label at the very end would be cut off.
    const lastTick = this.#bounds.at(-1) - ((this.#bounds.at(-1) - this.#bounds[0]) * 24) / this.clientWidth;
    const time = {
      size: 22,
      space: Math.max(64, (0.8 * this.clientWidth) / this.#bounds.length),
      grid: { show: false },
      ticks: { ...line, size: 4 },
      values: (_, ticks, _axis, _space, interval) =>
        ticks.map((tick) => (tick < lastTick ? formatTimeTick(tick, interval) : null)),
    };
    const value = {
      size: (_, labels) => 10 + 6.5 * Math.max(2, ...(labels ?? []).map((label) => label?.length ?? 0)),
      space: Math.max(18, this.clientHeight / 7),
      grid: line,
      ticks: { show: false },
      values: (_, ticks) => ticks.map((tick) => (isWhole && tick % 1 ? null : formatValueTick(tick, this.#chart.unit))),
    };
    return [{ ...common, ...time }, { ...common, ...value }];
  }

  #drawMarks(plot) {
    const { ctx, bbox } = plot;
    ctx.save();
    ctx.fillStyle = ctx.strokeStyle = getComputedStyle(document.body).color;
    Object.assign(ctx, { lineWidth: uPlot.pxRatio, textAlign: "center", textBaseline: "bottom" });
    ctx.setLineDash([3 * uPlot.pxRatio]);
    for (const { at, number } of this.#chart.marks ?? []) {
      const x = plot.valToPos(Date.parse(at), "x", true);
      ctx.stroke(new Path2D(`M${x} ${bbox.top}v${bbox.height}`));
      ctx.fillText(number, x, bbox.top - 2);
    }
    ctx.restore();
  }

  // #stepAt returns the index of the step at a position in the plot, and its period within the range.
  #stepAt(x) {
    const time = this.#plot.posToVal(x, "x");
    const index = Math.max(this.#bounds.slice(0, -1).findLastIndex((start) => start <= time), 0);
    const since = Math.max(this.#bounds[index], Date.parse(this.#chart.axis.since));
    const until = Math.min(this.#bounds[index + 1], Date.parse(this.#chart.axis.until));
    return { index, since, until };
  }

  #showTooltip({ cursor, over }, tooltip) {
    const gap = 12;
    tooltip.hidden = cursor.left < 0;
    if (tooltip.hidden) return;

    const { index, since, until } = this.#stepAt(cursor.left);
    const second = this.#bounds[1] - this.#bounds[0] < 60_000 ? "2-digit" : undefined;
    const timeFormat = newTimeFormat({ ...dateOptions, ...clockOptions, second, timeZoneName: "short" });
    const newElement = (name, textContent, className = "") =>
      Object.assign(document.createElement(name), { textContent, className });
    tooltip.replaceChildren(newElement("p", timeFormat.formatRange(since, until)));
    this.#chart.series.forEach(({ label, texts }, i) => {
      if (!texts[index]) return;
      tooltip.append(newElement("span", label, this.#legend[i].className), newElement("b", texts[index]));
    });

    const plotBox = over.getBoundingClientRect();
    const x = plotBox.left + cursor.left;
    const fitsRight = x + gap + tooltip.offsetWidth < document.documentElement.clientWidth;
    tooltip.style.left = `${Math.max(fitsRight ? x + gap : x - gap - tooltip.offsetWidth, 0)}px`;
    tooltip.style.top = `${plotBox.top + cursor.top + gap}px`;
  }

  // #zoom sets the range of the page to the whole steps between two positions.
  #zoom(left, right) {
    const url = new URL(this.#chart.axis.zoomURL, location);
    const format = (time) => new Date(time).toISOString().replace(".000", "");
    url.searchParams.set("since", format(this.#stepAt(left).since));
    url.searchParams.set("until", format(this.#stepAt(right).until));
    location.assign(url);
  }
}

customElements.define("time-chart", TimeChart);
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => {
  for (const chart of document.querySelectorAll("time-chart")) chart.redraw();
});
