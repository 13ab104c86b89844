// A line chart over time. Lines are SVG that stretches; labels are HTML, so they keep their size.

import { h, update } from "./dom.js";
import { clock } from "./format.js";

const width = 1000, height = 100;

/** The top of an axis, such that its half is a round figure, too. unit is 1000, or 1024 for bytes. */
function top(most, unit) {
  if (most <= 2) return 2;
  const big = unit ** Math.floor(Math.log(most) / Math.log(unit));
  const scale = big * 10 ** Math.floor(Math.log10(most / big));
  return ([1, 2, 4, 6, 8].find(n => n * scale >= most) ?? 10) * scale;
}

/** The ends of an axis that need not start at zero, as round figures. */
function fit(least, most) {
  const step = 10 ** Math.floor(Math.log10(most - least || Math.abs(most) || 1)), flat = least === most ? 1 : 0;
  return [(Math.floor(least / step) - flat) * step, (Math.ceil(most / step) + flat) * step];
}

/** Splits a series where steps are missing, so that no line claims what nobody knows. */
function runs({ points, step_s }, of) {
  const out = [];
  let last = -Infinity;
  for (const p of points.filter(p => of(p) != null)) {
    const at = Date.parse(p.at);
    if (!out.length || p.gap || at - last > step_s * 1000) out.push([]);
    out.at(-1).push([at, of(p)]);
    last = at;
  }
  return out;
}

/**
 * series has, by label, a function from a point of the history to its value. With history.fitted, the axis spans
 * only the values, which may be negative.
 */
export function chart(history, title, format, series, unit = 1000) {
  const { points } = history, lines = Object.entries(series), last = points.length - 1;
  const from = Date.parse(history.from), to = Date.parse(history.to);
  const values = lines.flatMap(([, of]) => points.map(p => of(p) ?? 0));
  const most = Math.max(history.fitted ? -Infinity : 0, ...values);
  const [base, axis] = history.fitted ? fit(Math.min(...values), most) : [0, top(most, unit)];
  const x = at => ((at - from) / (to - from) * width).toFixed(1);
  const y = value => (height - (value - base) / (axis - base) * height).toFixed(1);
  const draw = (run, i) => {
    const d = "M" + run.map(([at, value]) => `${x(at)},${y(value)}`).join("L");
    return [
      i === 0 && !history.fitted && h("path.area.s0", { d: `${d}V${height}H${x(run[0][0])}Z` }),
      h("path.line.s" + i, { d: d + "h0" }), // h0 makes a dot of a single point
    ];
  };
  const legend = p =>
    lines.map(([label, of], i) => h("span.key.s" + i, label, " ", h("b", format(p && of(p)))));

  let chosen = last;
  function choose(plot, index) {
    chosen = Math.max(0, Math.min(last, index ?? last));
    const p = points[chosen], at = index != null && p && Date.parse(p.at);
    plot.querySelector(".cursor").setAttribute("d", at ? `M${x(at)},0V${height}` : "");
    update(plot.closest("figure").querySelector(".legend"), legend(p), at && h("span", clock(at)));
  }
  const plot = {
    viewBox: `0 0 ${width} ${height}`, preserveAspectRatio: "none", role: "img", tabindex: 0,
    "aria-label": `${title}: maximum ${format(most)}. Use the arrow keys to step through the values.`,
    onpointermove(event) {
      const box = this.getBoundingClientRect();
      const at = from + (event.clientX - box.left) / box.width * (to - from);
      const off = points.map(p => Math.abs(Date.parse(p.at) - at));
      choose(this, off.indexOf(Math.min(...off)));
    },
    onkeydown(event) {
      const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
      if (!step) return;
      this.closest("figure").querySelector(".legend").setAttribute("aria-live", "polite");
      choose(this, chosen + step);
    },
    onpointerleave() { choose(this); },
    onblur() { choose(this); },
  };
  const labels = (kind, texts) => h("div." + kind, { "aria-hidden": "true" }, texts.map(t => h("span", t)));
  return h("figure.card",
    h("figcaption", h("h3", title), h("div.legend", legend(points[last]))),
    h("div.plot",
      labels("y", [format(axis), format((base + axis) / 2), base ? format(base) : "0"]),
      h("svg", plot, h("path.grid", { d: [0, height / 2, height].map(at => `M0,${at}H${width}`).join("") }),
        lines.map(([, of], i) => runs(history, of).map(run => draw(run, i))), h("path.cursor")),
      labels("x", [from, (from + to) / 2, to].map(at => clock(at).slice(0, to - from < 300000 ? 8 : 5)))));
}
