// The space-time diagram with the plots below it, on one canvas. Sizes are CSS pixels.

const GUTTER = 52;
const OVERVIEW = 20;
const LANES_TOP = 66;
const PLOT = 50;
// If more events than this are in view, only a sample is drawn.
const DRAWN_MAX = 12000;

class Diagram {
  constructor(run, axis) {
    Object.assign(this, { run, axis });
    this.canvas = el('canvas', { tabindex: 0, role: 'img', 'aria-label': 'Space-time diagram. The steps and the tables say the same in words.' });
    this.pen = this.canvas.getContext('2d');
    const clients = run.lanes - run.nodes;
    this.nodeHeight = clamp(290 / run.nodes, Math.min(44, 3000 / run.nodes), 66);
    this.clientHeight = clamp((run.nodes ? 120 : 400) / clients, Math.min(18, 1200 / clients), run.nodes ? 40 : 58);
    this.bottom = this.top(run.lanes) + 8;
    this.hasPlots = !run.countsSteps && run.operations.lane.length > 0;
    this.height = Math.ceil(this.bottom + (this.hasPlots ? 2 * PLOT : 0));
    this.canvas.style.height = `${this.height}px`;
  }

  top(lane) {
    const nodes = Math.min(lane, this.run.nodes);
    return LANES_TOP + nodes * this.nodeHeight + (lane - nodes) * this.clientHeight;
  }

  y(lane) {
    if (lane < 0) return LANES_TOP - 10;
    return this.top(lane) + (lane < this.run.nodes ? this.nodeHeight : this.clientHeight) / 2;
  }

  x(at) {
    return GUTTER + this.axis.share(at) * (this.width - GUTTER);
  }

  shareAt(x) {
    return (x - GUTTER) / (this.width - GUTTER);
  }

  // Returns the left edge and the width of the visible part of a time interval.
  extent(from, until) {
    const [left, right] = [from, until].map((at) => clamp(this.x(at), GUTTER - 4, this.width + 4));
    return [left, Math.max(right - left, 2)];
  }

  // `past` is the causal past to highlight, as returned by `Run.causalPast`, or null.
  draw({ cursor, past, group }) {
    const { run, axis, pen, canvas } = this;
    this.width = canvas.clientWidth;
    [canvas.width, canvas.height] = [this.width * devicePixelRatio, this.height * devicePixelRatio];
    pen.scale(devicePixelRatio, devicePixelRatio);
    [pen.font, pen.textBaseline] = ['11px system-ui, sans-serif', 'middle'];
    [this.style, this.inks, this.targets] = [getComputedStyle(canvas), {}, []];
    [this.from, this.until] = [axis.timeAt(0), axis.timeAt(1)];
    [this.first, this.end] = [countUpTo(run.at, this.from - 1), countUpTo(run.at, this.until)];
    this.stride = Math.ceil((this.end - this.first + 1) / DRAWN_MAX);
    const { from, until } = run.operations;
    const operations = range(0, from.length).filter((place) => from[place] <= this.until && until[place] >= this.from);

    this.drawOverview();
    if (axis.isEven && !run.countsSteps) this.label('uneven', 8, OVERVIEW + 14, 'dim');
    run.names.forEach((name, lane) => this.top(lane + 1) - this.top(lane) > 10 && this.label(name, 8, this.y(lane), 'ink'));
    pen.beginPath();
    pen.rect(GUTTER, OVERVIEW, this.width, this.height);
    pen.clip();
    this.drawTicks();
    this.drawBands();
    run.names.forEach((_, lane) => this.drawLane(lane, past));
    range(0, run.nodes).forEach((node) => this.drawDisk(node));
    this.drawEvents(cursor, past);
    range(0, run.groups ? run.nodes : 0).forEach((node) => this.drawReplica(group, node));
    this.drawOperations(operations);
    if (run.blame) this.drawOrder(run.blame);
    if (this.hasPlots) this.drawPlots(operations);
    this.drawCursor(cursor);
  }

  ink(name, alpha = 1) {
    this.pen.globalAlpha = alpha;
    if (this.inks.last === name) return;
    this.inks.last = name;
    this.pen.strokeStyle = this.pen.fillStyle = this.inks[name] ??= this.style.getPropertyValue(`--${name}`);
  }

  box(name, alpha, ...rectangle) {
    this.ink(name, alpha);
    this.pen.fillRect(...rectangle);
  }

  line(points, width = 1, dashes = []) {
    const { pen } = this;
    pen.lineWidth = width;
    pen.setLineDash(dashes);
    pen.beginPath();
    for (const point of points) pen.lineTo(...point);
    pen.stroke();
  }

  dot(x, y, radius) {
    this.pen.beginPath();
    this.pen.arc(x, y, radius, 0, 2 * Math.PI);
    this.pen.fill();
  }

  head([x0, y0], [x, y], width) {
    const [turn, size] = [Math.atan2(y - y0, x - x0), 4 + 2 * width];
    const barb = (by) => [x - size * Math.cos(turn + by), y - size * Math.sin(turn + by)];
    this.line([barb(0.4), [x, y], barb(-0.4)], width);
  }

  // Draws a text, truncated to `room` pixels, and returns the drawn width.
  label(text, x, y, name, room = Infinity, backing = null) {
    if (room < 24) return 0;
    const whole = this.pen.measureText(text).width;
    if (backing) this.box(backing, 0.85, x - 2, y - 6, Math.min(whole, room) + 4, 12);
    this.ink(name);
    this.pen.fillText(whole <= room ? text : `${text.slice(0, Math.max((text.length * room) / whole - 3, 1))}…`, x, y);
    return Math.min(whole, room);
  }

  // Draws the overview strip: the whole run to scale, with the visible range highlighted.
  drawOverview() {
    const { overview, bands, end, blame } = this.run;
    const width = this.width - GUTTER;
    const x = (at) => GUTTER + clamp(at / (end || 1), 0, 1) * (width - 2);
    this.label('all', 8, OVERVIEW / 2, 'dim');
    this.box('rule', 0.5, GUTTER, 0, width, OVERVIEW);
    for (const { from, until } of bands) this.box('fault', 0.6, x(from), 0, x(until ?? end) - x(from) + 1, 3);
    const [most, bar] = [Math.max(1, ...overview), width / overview.length];
    overview.forEach((ended, part) => this.box('dim', 0.5, GUTTER + part * bar, OVERVIEW, bar, (-14 * ended) / most));
    this.box('accent', 0.3, x(this.from) - 2, 0, x(this.until) - x(this.from) + 5, OVERVIEW);
    if (blame) this.box('bad', 1, x(blame.at), 0, 2, OVERVIEW);
  }

  drawTicks() {
    const { run, axis } = this;
    const count = Math.max(Math.floor(this.width / (run.origin > 1e15 ? 170 : 100)), 2);
    const step = roundUp(Math.max(axis.span / count, 1));
    const ticks = range(Math.max(Math.ceil(axis.from / step), 0), Math.ceil(axis.to / step)).map((place) => axis.time(place * step));
    const closest = Math.min(...ticks.map((at, place) => at - ticks[place - 1] || 1e9));
    let free = 0;
    for (const at of new Set(ticks)) {
      const [x, text] = [this.x(at), run.time(at, clamp(Math.ceil(9 - Math.log10(closest)), axis.isEven ? 3 : 0, 9))];
      this.box('rule', 0.7, x, OVERVIEW + 6, 1, this.height);
      if (x > free && x + 6.5 * text.length < this.width) free = x + 4 + this.label(text, x + 4, OVERVIEW + 14, 'dim');
    }
  }

  drawBands() {
    const { run } = this;
    let free = 0;
    for (const { from, until, lanes, down, text } of run.bands) {
      if (from > this.until || (until ?? Infinity) < this.from) continue;
      const [x, width] = this.extent(from, until ?? run.end + 1);
      const tip = () => `${text}: from ${run.time(from)} to ${until == null ? 'the end' : run.time(until)}`;
      for (const lane of lanes.length ? lanes : range(0, run.nodes)) {
        this.box(down ? 'dim' : 'fault', lanes.length ? 0.2 : 0.06, x, this.top(lane), width, this.nodeHeight);
        if (down) this.label('down', x + 12, this.y(lane) - 13, 'ink', width - 12);
        this.targets.push({ a: [x, this.y(lane)], b: [x + width, this.y(lane)], reach: this.nodeHeight / 2, tip });
      }
      this.box('fault', 0.12, x, this.bottom, width, 2 * PLOT);
      if (down) continue;
      this.box('fault', 0.25, x, this.y(-1) - 8, width, 16);
      const left = Math.max(x + 12, free);
      free = left + this.label(text, left, this.y(-1), 'ink', x + width - left) + 12;
    }
  }

  drawLane(lane, past) {
    this.box('dim', 0.45, GUTTER, this.y(lane) - 0.5, this.width, 1);
    if (!(past?.[lane] >= 0)) return;
    const [x, width] = this.extent(-Infinity, this.run.at[past[lane]]);
    this.box('accent', 0.25, x, this.y(lane) - 7, width, 14);
  }

  // Returns those of `events` that are in view, plus the last one before the view.
  inView(events) {
    return events.slice(Math.max(countUpTo(events, this.first - 1) - 1, 0), countUpTo(events, this.end - 1));
  }

  drawDisk(node) {
    const { at, link, kind, disk } = this.run;
    const [events, y] = [this.inView(disk[node]), this.top(node + 1) - 1];
    for (let place = 0; place < events.length; place += 2 * this.stride - 1) {
      const event = events[place];
      const [x, width] = this.extent(at[event], at[events[place + 1]] ?? this.until);
      this.box('dim', 0.35, x, y, width, -Math.min(3 * link[event], 12));
      if (kind[event] === KIND.flush) this.box('dim', 1, x, y, 1, -6);
      if (kind[event] !== KIND.done) this.targets.push({ a: [x, y - 3], event });
    }
  }

  // Draws a replica's role and term above its lane, and its commit index below.
  drawReplica(group, node) {
    const { run } = this;
    const { role, epoch, commit } = run.holdings;
    const y = this.y(node);
    let [held, since, free] = [run.holdingAt(group, node, this.first - 1), -Infinity, 0];
    const close = (until) => {
      if (held < 0) return;
      const [[x, width], name] = [this.extent(since, until), run.texts[role[held]]];
      this.ink('ink', 0.9);
      this.line([[x, y], [x + width, y]], { leader: 5, follower: 1 }[name] ?? 3, ['leader', 'follower'].includes(name) ? [] : [4, 3]);
      this.label(run.standing(held), x + 10, y - 13, name === 'leader' ? 'ink' : 'dim', width - 12, 'card');
    };
    const tell = (holding, x) => {
      if (commit[holding] > 0 && x >= free) free = x + (this.stride > 1 ? 70 : 8) + this.label(`✓${commit[holding]}`, x + 8, y + 12, 'dim', Infinity, 'card');
    };
    tell(held, GUTTER - 4);
    for (const event of this.inView(run.changes[group][node]).filter((event) => event >= this.first)) {
      const now = run.kind[event] === KIND.holds ? run.link[event] : -1;
      if (role[now] !== role[held] || epoch[now] !== epoch[held]) {
        close(run.at[event]);
        since = run.at[event];
      }
      if (commit[now] !== commit[held]) tell(now, this.x(run.at[event]));
      held = now;
    }
    close(run.at.at(-1) + 1);
  }

  drawEvents(cursor, past) {
    const { run } = this;
    const usual = clamp(this.width / (this.end - this.first), 0.12, 0.8);
    const isNow = (event) => run.at[event] === run.at[cursor] && run.lane[event] === run.lane[cursor];
    const draw = (send, end) => {
      const isBold = isNow(send) || (end > 0 && isNow(end));
      const isPast = end > 0 && end <= past?.[run.lane[end]];
      this.drawMessage(send, end, isBold || isPast ? 1 : past ? 0.12 : usual, isBold ? 2.5 : 1.2);
    };
    // Draw the messages that span the whole view. The next loop misses them, because neither end is in view.
    for (let send = 0; send < this.first; send++) if (run.fate[send] >= this.end) draw(send, run.fate[send]);
    for (let event = this.first; event < this.end; event += this.stride) {
      const [kind, send] = [run.kind[event], run.sendOf(event)];
      if (send >= 0) draw(send, event);
      else if (kind === KIND.send && !(run.fate[event] > 0 && run.fate[event] < this.end)) draw(event, run.fate[event]);
      else if (kind !== KIND.send && !isOfDisk(kind)) {
        const point = [this.x(run.at[event]), this.y(run.lane[event])];
        if (kind === KIND.log) this.label('¶', point[0] - 3, (point[1] -= 14), 'accent');
        else if (this.stride === 1) this.box('dim', usual, point[0] - 1.5, point[1] - 1.5, 3, 3);
        this.targets.push({ a: point, event });
      }
    }
  }

  // `end` is the event of the message's arrival or loss, or 0 if the message is still in flight when the timeline ends.
  drawMessage(send, end, alpha, width) {
    const { run } = this;
    const type = run.typeOfText[run.text[send]];
    if (type.isHidden) return;
    const arrives = end > 0 && run.kind[end] === KIND.receive;
    const a = [this.x(run.at[send]), this.y(run.lane[send])];
    const [x, y] = [this.x(run.at[end || send]), this.y(run.link[send])];
    const b = arrives ? [x, y] : [Math.max(x, a[0] + 8), y - Math.sign(y - a[1]) * 20];
    this.ink(type.colour, end ? alpha : alpha / 2);
    this.line([a, b], width, arrives ? [] : end ? [4, 3] : [1, 3]);
    if (end && !arrives) {
      const marks = run.texts[run.text[end]] === 'cut off' ? [[5, 0]] : [[3.5, 3.5], [3.5, -3.5]];
      for (const [dx, dy] of marks) this.line([[b[0] - dx, b[1] - dy], [b[0] + dx, b[1] + dy]], 2);
    } else if (arrives && this.stride === 1) {
      this.head(a, b, width);
      if (run.fate[send] !== end) this.label('2×', b[0] + 3, b[1] - Math.sign(y - a[1]) * 9, type.colour);
    }
    this.targets.push({ a, b, event: end || send });
  }

  drawOperations(inView) {
    const { run } = this;
    const { from, until, lane, outcome } = run.operations;
    const height = Math.min(16, this.clientHeight * 0.8);
    const [nextOnLane, later] = [new Map(), []];
    for (const place of [...inView].reverse()) {
      nextOnLane.set(place, later[lane[place]] ?? Infinity);
      later[lane[place]] = this.x(from[place]);
    }
    const others = inView.filter((place) => place % this.stride === 0 && !run.named.includes(place));
    for (const place of [...others, ...run.named.filter((named) => inView.includes(named))]) {
      const [[x, width], y] = [this.extent(from[place], until[place]), this.y(lane[place])];
      const name = run.culprits.has(place) ? 'bad' : run.named.includes(place) ? 'accent' : 'dim';
      const [top, bottom, isAnswered] = [y - height / 2, y + height / 2, outcome[place] === OUTCOME.answered];
      this.box('card', 1, x, top, width, height);
      this.box(name, name === 'bad' ? 1 : isAnswered ? 0.25 : 0.06, x, top, width, height);
      this.ink(name);
      if (width > 4) this.line([[x, top], [x + width, top], [x + width, bottom], [x, bottom], [x, top]], 1, isAnswered ? [] : [3, 2]);
      const text = `${run.call(place)} → ${run.result(place)}`;
      // Operations involved in the failure need a readable label. If the bar is too short, put the label beside it.
      const wanted = name === 'dim' ? 0 : Math.min(this.pen.measureText(text).width, 220);
      if (!run.nodes && this.clientHeight >= 44) {
        // A history without nodes has no message arrows, so the label fits below the bar, up to the next operation.
        this.label(text, x, y + 19, name, Math.min(nextOnLane.get(place), this.width) - x - 6, 'card');
      } else if (wanted > 0 && wanted > width - 20) {
        this.label(text, x - wanted - 12 > GUTTER ? x - wanted - 12 : x + width + 12, y, name, 220, 'card');
      } else if (height > 10) this.label(text, x + 10, y, name === 'bad' ? 'card' : 'ink', width - 18);
      const tip = () => `c${run.operations.process[place]} \`${text}\`: from ${run.time(from[place])} to ${run.time(until[place])}`;
      this.targets.push({ a: [x, y], b: [x + width, y], reach: height / 2, tip, operation: place });
    }
  }

  // Draws the longest linearization, and the dependency cycle of an isolation anomaly.
  drawOrder({ order: found, culprits, cycle }) {
    const { from, until, lane, outcome } = this.run.operations;
    // Drop trailing operations that were unanswered at the failure: they may or may not have taken effect.
    const order = found.slice(0, found.findLastIndex((place) => outcome[place] === OUTCOME.answered && until[place] <= this.run.blame.at) + 1);
    const middle = (place) => [(this.x(from[place]) + this.x(until[place])) / 2, this.y(lane[place])];
    // Place each linearization point midway between two bounds: the latest invocation up to this operation in the
    // order, and the earliest return from this operation onwards.
    let [earliest, latest] = [-Infinity, Infinity];
    const ends = [...order].reverse().map((place) => (latest = outcome[place] === OUTCOME.answered ? Math.min(latest, until[place]) : latest));
    const points = order.map((place) => {
      earliest = Math.max(earliest, from[place]);
      return [(this.x(earliest) + this.x(Math.max(Math.min(ends.pop(), this.run.blame.at), earliest))) / 2, this.y(lane[place]) + 8];
    });
    const shown = points.filter((_, place) => !(points[place + 1]?.[0] < 0 || points[place - 1]?.[0] > this.width));
    this.ink('good', 0.55);
    this.line(shown, 1.5);
    this.ink('good');
    if (this.stride === 1) for (const point of shown) this.dot(...point, 3.5);
    this.ink('bad');
    if (points.length) this.line([points.at(-1), middle(culprits[0][0]).map((value, axis) => value + 8 * axis)], 1.5, [4, 3]);
    if (!cycle.length) return;
    culprits.forEach(([place], number) => {
      const [next] = culprits[(number + 1) % culprits.length];
      const [a, b] = [place, next].map(middle);
      const down = Math.sign(b[1] - a[1]) || 1;
      // If the two operations overlap in time, draw the arrow vertically, in the middle of the overlap.
      const [left, right] = [Math.max(from[place], from[next]), Math.min(until[place], until[next])];
      if (left < right) a[0] = b[0] = (this.x(left) + this.x(right)) / 2;
      const ends = [[a[0] + 14 * down, a[1] + 8 * down], [b[0] + 14 * down, b[1] - 8 * down]];
      this.line(ends, 2);
      this.head(...ends, 2);
    });
  }

  drawPlots(inView) {
    const { until, took, outcome } = this.run.operations;
    const answered = inView.filter((place) => outcome[place] === OUTCOME.answered && until[place] <= this.until);
    const longest = answered.reduce((most, place) => Math.max(most, took[place]), 1);
    const shortest = answered.reduce((least, place) => Math.min(least, took[place] || 1), longest);
    const bins = new Array(clamp(Math.round(answered.length / 5), 4, 120)).fill(0);
    for (const place of answered) {
      const height = Math.log((took[place] || 1) / shortest) / Math.log(Math.max(longest / shortest, 2));
      this.box('accent', 0.8, this.x(until[place]) - 1.5, this.bottom + PLOT - 7 - height * (PLOT - 24), 3, 3);
      bins[clamp(Math.floor(this.axis.share(until[place]) * bins.length), 0, bins.length - 1)]++;
    }
    const rates = bins.map((count, bin) => (1e9 * count) / (this.axis.timeAt((bin + 1) / bins.length) - this.axis.timeAt(bin / bins.length) || Infinity));
    const [highest, width] = [Math.max(...rates), (this.width - GUTTER) / bins.length];
    rates.forEach((rate, bin) => this.box('accent', 0.4, GUTTER + bin * width, this.height, width - 1, (-(PLOT - 20) * rate) / (highest || 1)));
    const titles = answered.length
      ? [`latency: ${number(shortest / 1e6)} to ${number(longest / 1e6)} ms, logarithmic`, `throughput: 0 to ${number(highest)} answers a second`]
      : ['latency: no answer in view', 'throughput: 0'];
    titles.forEach((title, row) => {
      this.box('rule', 1, GUTTER, this.bottom + row * PLOT, this.width, 1);
      this.label(title, GUTTER + 4, this.bottom + row * PLOT + 10, 'dim');
    });
  }

  // Draws the cursor, and a numbered badge for each step of the story.
  drawCursor(cursor) {
    const { story, at, lane } = this.run;
    this.box('accent', 0.9, this.x(at[cursor]) - 0.5, OVERVIEW + 24, 1, this.height);
    this.pen.textAlign = 'center';
    const badge = ({ event, breaks }, place) => {
      // On a client's lane, raise the badge so that it does not hide the operation.
      const point = [this.x(at[event]), this.y(lane[event]) - (lane[event] < this.run.nodes ? 0 : 17)];
      this.ink('card');
      this.dot(...point, 9.5);
      this.ink(breaks ? 'bad' : event === cursor ? 'accent' : 'dim');
      this.dot(...point, 8.5);
      this.label(String(place + 1), point[0], point[1] + 0.5, 'card');
      this.targets.push({ a: point, event, tip: () => story[place].sentence, pull: 8 });
    };
    story.forEach(badge);
    story.forEach((step, place) => step.event === cursor && badge(step, place));
  }

  // Returns the hover or click target at a point, or null. A nearby line or dot wins over an area (a target with
  // `reach`).
  targetAt(x, y) {
    let [best, nearest] = [null, 6];
    for (const target of x < GUTTER ? [] : this.targets) {
      const { a, b = a, reach, pull = 0 } = target;
      const [dx, dy] = [b[0] - a[0], b[1] - a[1]];
      const along = clamp(((x - a[0]) * dx + (y - a[1]) * dy) / (dx * dx + dy * dy || 1), 0, 1);
      const [offX, offY] = [a[0] + along * dx - x, a[1] + along * dy - y];
      const distance = reach ? (Math.abs(offX) < 2 && Math.abs(offY) <= reach ? 4 : Infinity) : Math.hypot(offX, offY) - pull;
      if (distance <= nearest) [best, nearest] = [target, distance];
    }
    return best;
  }
}
