// Latency and throughput over time, as in Jepsen's plots. They share the canvas and the time axis of the diagram.

// The room for a plot's title.
const TITLE = 20;
const OUTCOME_INK = { [OUTCOME.answered]: 'accent', [OUTCOME.failed]: 'c4', [OUTCOME.unknown]: 'c5' };

class Rates {
  constructor(diagram, top, latencyHeight, throughputHeight) {
    Object.assign(this, { diagram, run: diagram.run, top, middle: top + latencyHeight, bottom: top + latencyHeight + throughputHeight });
  }

  // Returns the operations that ended in view. Beyond the page's window, each point stands for `weight` of them.
  points(inView) {
    const { run, diagram } = this;
    const { until, took, outcome } = run.operations;
    const all = run.summary.length > 0 && (diagram.from < run.at[0] || diagram.until > run.at.at(-1))
      ? run.summary.map(([at, took, outcome, weight]) => ({ at, took, outcome, weight }))
      : inView.map((place) => ({ at: until[place], took: took[place], outcome: outcome[place], weight: 1 }));
    return all.filter((point) => point.outcome !== OUTCOME.open && diagram.from <= point.at && point.at <= diagram.until);
  }

  // Draws both plots, and returns the labels of their vertical axes as pairs of text and height.
  draw(inView) {
    const points = this.points(inView);
    this.diagram.box('rule', 1, this.diagram.gutter, this.bottom, this.diagram.width, 1);
    return [...this.drawLatency(points), ...this.drawThroughput(points.filter(({ outcome }) => outcome === OUTCOME.answered))];
  }

  frame(title, top, levels) {
    const { diagram } = this;
    for (const [, y] of levels) diagram.box('rule', 0.7, diagram.gutter, y, diagram.width, 1);
    diagram.box('rule', 1, diagram.gutter, top, diagram.width, 1);
    return diagram.gutter + 4 + diagram.label(title, diagram.gutter + 4, top + TITLE / 2, 'ink', diagram.width - diagram.gutter - 4, 'card');
  }

  drawLatency(points) {
    const { diagram, top, middle } = this;
    if (!points.length) {
      this.frame('latency: no operation ends in view', top, []);
      return [];
    }
    const powers = points.map(({ took }) => Math.log10(Math.max(took, 1000)));
    const least = Math.floor(powers.reduce((one, other) => Math.min(one, other)));
    const most = Math.ceil(powers.reduce((one, other) => Math.max(one, other), least + 1));
    const decade = (middle - top - TITLE - 12) / (most - least);
    const y = (power) => middle - 8 - (power - least) * decade;
    const shown = range(least, most + 1).filter((power) => (most - power) % Math.ceil(14 / decade) === 0);
    const levels = shown.map((power) => [power < 9 ? `${number(10 ** (power - 6))} ms` : `${number(10 ** (power - 9))} s`, y(power)]);
    let free = this.frame('latency', top, levels);
    const [size, alpha] = points.length > diagram.width ? [2, 0.45] : [3, 0.8];
    for (const [name, outcome] of Object.entries(OUTCOME).filter(([, own]) => points.some((point) => point.outcome === own))) {
      const ink = OUTCOME_INK[outcome];
      points.forEach((point, place) => point.outcome === outcome && diagram.box(ink, alpha, diagram.x(point.at) - size / 2, y(powers[place]) - size / 2, size, size));
      free += 12 + diagram.label(`▪ ${name}`, free + 12, top + TITLE / 2, ink, Infinity, 'card');
    }
    return levels;
  }

  drawThroughput(answers) {
    const { diagram, run, middle, bottom } = this;
    const { axis } = diagram;
    // The bins cover only the run, so that the view's margins do not lower the first and the last rate.
    const [left, right] = [Math.max(axis.share(axis.moments[0]), 0), Math.min(axis.share(run.end), 1)];
    const bins = new Array(clamp(Math.round(answers.length / 20), 4, 100)).fill(0);
    const edge = (bin) => axis.timeAt(left + ((right - left) * bin) / bins.length);
    for (const { at, weight } of answers) bins[clamp(Math.floor((bins.length * (axis.share(at) - left)) / (right - left)) || 0, 0, bins.length - 1)] += weight;
    const rates = bins.map((count, bin) => (1e9 * count) / (edge(bin + 1) - edge(bin) || Infinity));
    const most = roundUp(Math.max(...rates) || 1);
    const y = (rate) => bottom - ((bottom - middle - TITLE - 4) * rate) / most;
    const levels = answers.length ? [most, ...(bottom - middle > 80 ? [most / 2] : [])].map((rate) => [number(rate), y(rate)]) : [];
    this.frame(answers.length ? 'throughput, answers a second' : 'throughput: no answer in view', middle, levels);
    rates.forEach((rate, bin) => diagram.box('accent', 0.5, diagram.x(edge(bin)), bottom, diagram.x(edge(bin + 1)) - diagram.x(edge(bin)), y(rate) - bottom));
    return levels;
  }
}
