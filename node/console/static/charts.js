// Draws curves with Plotly, which is loaded after the rest of the page.

export const WINDOW_MS = 120_000;
/** A longer time between two samples is drawn as a gap. */
const GAP_MS = 45_000;

let plotly;

function loadPlotly() {
  plotly ??= new Promise((resolve, reject) => {
    const script = Object.assign(document.createElement("script"), { src: "plotly.min.js" });
    script.onload = () => resolve(window.Plotly);
    script.onerror = () => reject(new Error("the chart library could not be loaded"));
    document.head.append(script);
  });
  return plotly;
}

/** `curves` are { name, color, points, field }, with fixed names: Plotly would parse markup. `marks` are times. */
export async function drawChart(element, curves, marks, nowMs, unit) {
  const Plotly = await loadPlotly();
  if (!element.isConnected) return;
  const style = getComputedStyle(element);
  const color = (name) => style.getPropertyValue(`--${name}`).trim();
  const traces = curves.map((curve) => {
    const points = curve.points
      .filter((point) => point.time_ms > nowMs - WINDOW_MS - GAP_MS)
      .flatMap((point, index, all) =>
        index && point.time_ms - all[index - 1].time_ms > GAP_MS ? [{ time_ms: point.time_ms }, point] : [point],
      );
    return {
      name: curve.name,
      x: points.map((point) => new Date(point.time_ms)),
      y: points.map((point) => point[curve.field] ?? null),
      mode: "lines",
      line: { color: color(curve.color), width: 1.75 },
      ...(curves.length === 1 && { fill: "tozeroy", fillcolor: `${color(curve.color)}1f` }),
      hovertemplate: `%{y:,.4~r} ${unit}`,
    };
  });
  const firstMs = Math.min(nowMs - 20_000, ...traces.map((trace) => trace.x[0] ?? nowMs));
  const beginMs = Math.max(firstMs, nowMs - WINDOW_MS);
  const highest = Math.max(1, ...traces.flatMap((trace) => trace.y));
  const axis = { fixedrange: true, zeroline: false, gridcolor: color("line"), nticks: 4 };
  const mark = (timeMs) => ({
    type: "line",
    yref: "paper",
    y0: 0,
    y1: 1,
    x0: new Date(timeMs),
    x1: new Date(timeMs),
    line: { color: color("muted"), width: 1, dash: "dot" },
  });
  const layout = {
    width: element.clientWidth,
    height: element.clientHeight,
    margin: { l: 38, r: 8, t: 6, b: 22 },
    font: { family: style.fontFamily, size: 11, color: color("muted") },
    paper_bgcolor: "rgba(0,0,0,0)",
    plot_bgcolor: "rgba(0,0,0,0)",
    showlegend: false,
    hovermode: "x unified",
    hoverlabel: { bgcolor: color("surface"), bordercolor: color("line"), font: { color: color("text") } },
    xaxis: {
      ...axis,
      type: "date",
      range: [new Date(beginMs), new Date(nowMs)],
      showgrid: false,
      tickformat: "%H:%M:%S",
      tickangle: 0,
    },
    yaxis: { ...axis, range: [0, highest * 1.15], tickformat: highest < 1000 ? "~r" : "~s" },
    shapes: marks.filter((timeMs) => timeMs > beginMs).map(mark),
  };
  await Plotly.react(element, traces, layout, { displayModeBar: false });
}

export const releaseChart = (element) => window.Plotly?.purge(element);
