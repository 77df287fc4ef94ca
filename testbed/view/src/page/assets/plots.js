// Draws the plots that `chapter.rs` defines, and the dependency cycle of an isolation anomaly.

// A table in which each row shows a value as a dot with an error bar.
function marksPlot({ title, marks }) {
  const least = Math.min(0, ...marks.map((mark) => mark.value - mark.error));
  const most = Math.max(0, ...marks.map((mark) => mark.value + mark.error));
  const x = (value) => `${5 + (90 * (value - least)) / (most - least || 1)}%`;
  // Use the same number of decimals in every row: enough to give the largest value three significant digits.
  const decimals = clamp(2 - Math.floor(Math.log10(Math.max(most, -least) || 100)), 0, 6);
  const fixed = (value) => (decimals ? value.toFixed(decimals).replace('-', '−') : number(Math.round(value)));
  const line = (kind, from, to) => svg('line', { class: kind, x1: x(from), x2: x(to), y1: 12, y2: 12 });
  const row = ({ name, value, error, colour: place }) =>
    el('tr', {},
      el('th', { scope: 'row' }, name),
      el('td', {}, svg('svg', { class: colour(place), 'aria-hidden': true },
        line('rule', least, most),
        svg('line', { class: 'zero', x1: x(0), x2: x(0), y1: 0, y2: 24 }),
        line('curve', error == null ? 0 : value - error, value + error),
        svg('circle', { class: Math.abs(value) <= error ? 'dot hollow' : 'dot', cx: x(value), cy: 12, r: 4 }))),
      el('td', {}, error == null ? number(value) : [fixed(value), el('span', { class: 'dim' }, ` ± ${fixed(error)}`)]));
  return el('figure', { class: 'marks' }, el('figcaption', {}, title), el('table', {}, marks.map(row)));
}

// Curves differ in dash pattern as well as colour, for colour-blind readers.
const DASHES = ['none', '7 3', '2 3', '9 3 2 3'];

// Labels of events that lie closer than this percentage of the axis would overlap.
const EVENT_GAP = 12;

// A vertical line for each event. A line has its name as a tooltip, and as a label if there is room.
function eventMarks(events, points, bottom) {
  const [first, last] = [points[0], points.at(-1)].map(Number);
  let labelled = -Infinity;
  return events.filter(([at]) => at >= first && at <= last).map(([at, name]) => {
    const share = (100 * (at - first)) / (last - first || 1);
    const hasRoom = share - labelled >= EVENT_GAP;
    if (hasRoom) labelled = share;
    return svg('g', {},
      svg('title', {}, `${name} at ${number(at)}`),
      svg('line', { class: 'zero', 'stroke-dasharray': '2 2', x1: `${share}%`, x2: `${share}%`, y1: hasRoom ? 12 : 16, y2: bottom }),
      hasRoom && svg('text', { x: `${share}%`, y: 9, 'text-anchor': 'middle' }, name));
  });
}

function linesPlot({ title, across, points, logarithmic, series }, [eventAxis, events] = []) {
  const hasEvents = across === eventAxis;
  const [height, top, bottom] = [logarithmic && !hasEvents ? 280 : 160, hasEvents ? 20 : 8, 36];
  const scaled = logarithmic ? Math.log10 : (value) => value;
  const isShown = (value) => value != null && Number.isFinite(scaled(value));
  const all = series.flatMap((curve) => curve.values).filter(isShown).map(scaled);
  const least = logarithmic ? Math.floor(Math.min(0, ...all)) : 0;
  const most = (logarithmic ? Math.ceil : roundUp)(all.reduce((one, other) => Math.max(one, other), 1));
  const x = (place) => (100 * place) / Math.max(points.length - 1, 1);
  const y = (value) => top + ((height - top - bottom) * (most - value)) / (most - least);
  const stroke = (place) => ({ class: `curve ${colour(series[place].colour)}`, 'stroke-dasharray': DASHES[place % DASHES.length] });
  // A missing value breaks the line. A line across an outage would show a latency that no operation had.
  const step = (value, at, values) => (isShown(value) ? `${isShown(values[at - 1]) ? 'L' : 'M'}${x(at)} ${y(scaled(value))}` : '');
  const every = logarithmic && !hasEvents ? 3 : roundUp(Math.max(points.length / 6, 1));
  const picture = svg('svg', { height, role: 'img', 'aria-label': `${title} by ${across}` },
    (logarithmic ? range(least, most + 1) : [0, most / 2, most]).map((level) => [
      svg('line', { class: 'rule', x1: 0, x2: '100%', y1: y(level), y2: y(level) }),
      svg('text', { x: -6, y: y(level) + 4, 'text-anchor': 'end' }, number(logarithmic ? 10 ** level : level)),
    ]),
    hasEvents && eventMarks(events, points, height - bottom),
    points.map((name, place) => place % every === 0 && svg('text', { x: `${x(place)}%`, y: height - 20, 'text-anchor': 'middle' }, name)),
    svg('text', { x: '50%', y: height - 3, 'text-anchor': 'middle' }, across),
    svg('svg', { viewBox: `0 0 100 ${height}`, preserveAspectRatio: 'none' },
      series.map(({ values }, place) => svg('path', { ...stroke(place), d: values.map(step).join(' ') }))));
  const key = ({ name }, place) =>
    el('span', {}, svg('svg', { width: 28, height: 10, 'aria-hidden': true }, svg('line', { ...stroke(place), x2: 28, y1: 5, y2: 5 })), name);
  const numbers = points.map((name, place) => [name, ...series.map(({ values }) => number(values[place]))]);
  return el('figure', { class: hasEvents ? 'lines wide' : 'lines' },
    el('figcaption', {}, title),
    picture,
    series.length > 1 && el('p', { class: 'legend' }, series.map(key)),
    el('details', {}, el('summary', {}, 'Numbers'), table(title, [across, ...series.map(({ name }) => name)], numbers)));
}

// Maps values to the range from 0 to 1, and chooses the ticks. Values that span a factor of 20 get a logarithmic axis.
function scaleOf(values) {
  const [least, most] = [Math.min(...values), Math.max(...values)];
  if (least > 0 && most >= 20 * least) {
    const [from, to] = [Math.floor(Math.log10(least)), Math.ceil(Math.log10(most))];
    return { share: (value) => (Math.log10(value) - from) / (to - from), ticks: range(from, to + 1).map((power) => 10 ** power) };
  }
  const top = roundUp(most || 1);
  return { share: (value) => value / top, ticks: [0, top / 2, top] };
}

// A value against a number, with the confidence interval of each point.
function curvePlot({ title, across, points }) {
  const [height, top, bottom] = [200, 8, 36];
  const [horizontal, vertical] = [0, 1].map((axis) => scaleOf(points.map((point) => point[axis])));
  const x = (at) => `${100 * horizontal.share(at)}%`;
  const y = (value) => top + (height - top - bottom) * (1 - clamp(vertical.share(Math.max(value, 0)), 0, 1));
  const mark = ([at, value, error], place) => [
    place > 0 && svg('line', { class: 'curve', x1: x(points[place - 1][0]), y1: y(points[place - 1][1]), x2: x(at), y2: y(value) }),
    svg('line', { class: 'zero', x1: x(at), x2: x(at), y1: y(value - error), y2: y(value + error) }),
    svg('circle', { class: 'dot', cx: x(at), cy: y(value), r: 2.5 }),
  ];
  return el('figure', { class: 'lines c0' },
    el('figcaption', {}, title),
    svg('svg', { height, role: 'img', 'aria-label': `${title} by ${across}` },
      vertical.ticks.map((level) => [
        svg('line', { class: 'rule', x1: 0, x2: '100%', y1: y(level), y2: y(level) }),
        svg('text', { x: -6, y: y(level) + 4, 'text-anchor': 'end' }, number(level)),
      ]),
      horizontal.ticks.map((at) => svg('text', { x: x(at), y: height - 20, 'text-anchor': 'middle' }, number(at))),
      svg('text', { x: '50%', y: height - 3, 'text-anchor': 'middle' }, across),
      points.map(mark)),
    el('details', {}, el('summary', {}, 'Numbers'), table(title, [across, title, '±'], points.map((point) => point.map(number)))));
}

// Draws the transactions of a dependency cycle on a circle. An arrow means "must come before", and its number refers
// to the list of reasons.
function cycleFigure(names, { cycle: reasons, cycleName }) {
  const radius = Math.max(48, 13 * names.length);
  const size = radius + 26;
  const point = (turn, distance = radius) => [-Math.cos(turn) * distance, -Math.sin(turn) * distance];
  const label = ([x, y], text) => svg('text', { x, y: y + 4, 'text-anchor': 'middle' }, text);
  const [share, gap] = [(2 * Math.PI) / names.length, 25 / radius];
  const part = (name, place) => {
    const [from, to, [cx, cy]] = [place * share, (place + 1) * share - gap, point(place * share)];
    const back = to - 9 / radius;
    return [
      svg('path', { d: `M${point(from + gap)} A${radius} ${radius} 0 0 1 ${point(to)}` }),
      svg('path', { d: `M${point(back, radius - 5)} L${point(to)} L${point(back, radius + 5)}` }),
      svg('circle', { cx, cy, r: 21 }),
      label([cx, cy], name),
      label(point(from + share / 2, radius + 13), place + 1),
    ];
  };
  return el('div', { class: 'cycle' },
    svg('svg', { viewBox: `${-size} ${-size} ${2 * size} ${2 * size}`, width: 2 * size, 'aria-hidden': true }, names.map(part)),
    el('div', {},
      el('p', {}, el('b', {}, `${cycleName}. `), `No order fits: ${[...names, names[0]].join(' must come before ')}.`),
      el('ol', {}, reasons.map((reason) => el('li', {}, reason)))));
}
