// The space-time diagram with its plots, on one canvas. Sizes are CSS pixels.

// The names of the lanes stand in a gutter, which grows with them.
const GUTTER_MIN = 52;
const GUTTER_MAX = 140;
const OVERVIEW = 20;
const LANES_TOP = 66;
// With more events in view than this many per pixel, arrows would merge into a blur.
const EVENTS_PER_PIXEL_MAX = 4;
// With less room than this for each arrow, only the arrows of steps get labels.
const ARROW_PIXELS_MIN = 30;
const BADGE_RADIUS = 9.5;

class Diagram {
  constructor(run, axis) {
    Object.assign(this, { run, axis });
    this.canvas = el('canvas', { tabindex: 0, role: 'img', 'aria-label': 'Space-time diagram. The steps and the tables say the same in words.' });
    this.pen = this.canvas.getContext('2d');
    const longestName = Math.max(0, ...run.nodeNames.map((name) => name.length));
    this.gutter = clamp(16 + 6.5 * longestName, GUTTER_MIN, GUTTER_MAX);
    this.hasPlots = !run.countsSteps && run.operations.lane.length > 0;
    // A run without a failure is read by its plots, so they are large and come first.
    this.rates = this.hasPlots && !run.blame && new Rates(this, LANES_TOP, 150, 100);
    this.lanes = new Lanes(run, this.rates ? this.rates.bottom + 4 : LANES_TOP);
    this.fold(true);
  }

  fold(isWanted) {
    const { lanes } = this;
    lanes.fold(isWanted);
    if (this.hasPlots && this.run.blame) this.rates = new Rates(this, lanes.bottom + 8, 64, 50);
    this.height = Math.ceil(Math.max(lanes.bottom + 8, this.rates?.bottom || 0));
    this.canvas.style.height = `${this.height}px`;
  }

  y(lane) {
    return lane < 0 ? LANES_TOP - 10 : this.lanes.rowOf[lane].y;
  }

  x(at) {
    return this.gutter + this.axis.share(at) * (this.width - this.gutter);
  }

  shareAt(x) {
    return (x - this.gutter) / (this.width - this.gutter);
  }

  // Returns the left edge and the width of the visible part of a time interval.
  extent(from, until) {
    const [left, right] = [from, until].map((at) => clamp(this.x(at), this.gutter - 4, this.width + 4));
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
    this.isDense = this.end - this.first > EVENTS_PER_PIXEL_MAX * this.width;
    const { from, until } = run.operations;
    const operations = range(0, from.length).filter((place) => from[place] <= this.until && until[place] >= this.from);

    this.room = new Room({ left: this.gutter, top: OVERVIEW, right: this.width, bottom: this.height });
    this.arrows = [];
    this.drawOverview();
    for (const { name, height, y } of this.lanes.rows) if (height > 10) this.label(name, 8, y, 'ink');
    pen.save();
    pen.beginPath();
    pen.rect(this.gutter, OVERVIEW, this.width, this.height);
    pen.clip();
    this.drawTicks();
    this.drawBands();
    this.drawLanes(past);
    if (!this.isDense) {
      range(0, run.nodes).forEach((node) => this.drawDisk(node));
      this.drawEvents(cursor, past);
    }
    if (run.hasGuests && !past) for (const send of this.toldMessages()) this.drawMessage(send, run.fate[send], 1, 1.8);
    range(0, run.groups ? run.nodes : 0).forEach((node) => this.drawReplica(group, node));
    const bars = this.drawOperations(operations);
    if (run.blame) this.drawOrder(run.blame);
    this.levels = this.rates ? this.rates.draw(operations) : [];
    this.box('accent', 0.9, this.x(run.at[cursor]) - 0.5, OVERVIEW + 24, 1, this.height);
    this.labelOperations(bars);
    this.drawSteps(cursor);
    if (run.hasGuests) this.labelArrows();
    this.drawLogMarks();
    pen.restore();
    [this.inks.last, pen.textAlign] = [null, 'right'];
    for (const [text, y] of this.levels) this.label(text, this.gutter - 4, y, 'dim');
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
    this.room.take({ left: x - 1, top: y - 6, right: x + Math.min(whole, room) + 1, bottom: y + 6 });
    if (backing) this.box(backing, 0.85, x - 2, y - 6, Math.min(whole, room) + 4, 12);
    this.ink(name);
    this.pen.fillText(whole <= room ? text : `${text.slice(0, Math.max((text.length * room) / whole - 3, 1))}…`, x, y);
    return Math.min(whole, room);
  }

  // Draws the overview strip: the whole run to scale, with the visible range highlighted.
  drawOverview() {
    const { overview, bands, end, blame } = this.run;
    const width = this.width - this.gutter;
    const x = (at) => this.gutter + clamp(at / (end || 1), 0, 1) * (width - 2);
    this.label('all', 8, OVERVIEW / 2, 'dim');
    this.box('rule', 0.5, this.gutter, 0, width, OVERVIEW);
    for (const { from, until } of bands) this.box('fault', 0.6, x(from), 0, x(until ?? end) - x(from) + 1, 3);
    const [most, bar] = [Math.max(1, ...overview), width / overview.length];
    overview.forEach((ended, part) => this.box('dim', 0.5, this.gutter + part * bar, OVERVIEW, bar, (-14 * ended) / most));
    this.box('accent', 0.3, x(this.from) - 2, 0, x(this.until) - x(this.from) + 5, OVERVIEW);
    if (blame) this.box('bad', 1, x(blame.at), 0, 2, OVERVIEW);
  }

  drawTicks() {
    const { run, axis } = this;
    const count = Math.max(Math.floor(this.width / (run.origin > 1e15 ? 170 : 100)), 2);
    const step = roundUp(Math.max(axis.span / count, 1));
    const ticks = range(Math.max(Math.ceil(axis.from / step), 0), Math.ceil(axis.to / step)).map((place) => axis.time(place * step));
    const closest = Math.min(...ticks.map((at, place) => at - ticks[place - 1] || 1e9));
    let free = axis.isEven && !run.countsSteps ? this.gutter + 12 + this.label('time, not to scale', this.gutter + 4, OVERVIEW + 14, 'ink') : 0;
    for (const at of new Set(ticks)) {
      const [x, text] = [this.x(at), run.time(at, clamp(Math.ceil(9 - Math.log10(closest)), axis.isEven ? 3 : 0, 9))];
      this.box('rule', 0.7, x, OVERVIEW + 6, 1, this.height);
      if (x > free && x + 6.5 * text.length < this.width) free = x + 4 + this.label(text, x + 4, OVERVIEW + 14, 'dim');
    }
  }

  drawBands() {
    const { run, rates, lanes: { rowOf, nodeHeight } } = this;
    let free = 0;
    for (const { from, until, lanes, down, text } of run.bands) {
      if (from > this.until || (until ?? Infinity) < this.from) continue;
      const [x, width] = this.extent(from, until ?? run.end + 1);
      const tip = () => `${text}: from ${run.time(from)} to ${until == null ? 'the end' : run.time(until)}`;
      for (const lane of lanes.length ? lanes : range(0, run.nodes)) {
        this.box(down ? 'dim' : 'fault', lanes.length ? 0.2 : 0.06, x, rowOf[lane].top, width, nodeHeight);
        if (down) this.label('down', x + 12, this.y(lane) - 13, 'ink', width - 12);
        this.targets.push({ a: [x, this.y(lane)], b: [x + width, this.y(lane)], reach: nodeHeight / 2, tip });
      }
      if (rates) {
        const [y, reach] = [(rates.top + rates.bottom) / 2, (rates.bottom - rates.top) / 2];
        this.box(down ? 'dim' : 'fault', 0.16, x, rates.top, width, 2 * reach);
        this.targets.push({ a: [x, y], b: [x + width, y], reach, tip });
      }
      if (down) continue;
      this.box('fault', 0.25, x, this.y(-1) - 8, width, 16);
      const left = Math.max(x + 12, free);
      free = left + this.label(text, left, this.y(-1), 'ink', x + width - left) + 12;
    }
  }

  drawLanes(past) {
    const { run, lanes } = this;
    for (const { y } of lanes.rows) this.box('dim', 0.45, this.gutter, y - 0.5, this.width, 1);
    if (run.leftOut > 0) this.label('events left out', this.gutter + 4, lanes.start + 10, 'dim', this.x(run.at[0]) - this.gutter - 8);
    past?.forEach((event, lane) => {
      if (event < 0) return;
      const [x, width] = this.extent(-Infinity, run.at[event]);
      this.box('accent', 0.25, x, this.y(lane) - 7, width, 14);
    });
  }

  // Returns those of `events` that are in view, plus the last one before the view.
  inView(events) {
    return events.slice(Math.max(countUpTo(events, this.first - 1) - 1, 0), countUpTo(events, this.end - 1));
  }

  drawDisk(node) {
    const { at, link, kind, disk } = this.run;
    const [events, y] = [this.inView(disk[node]), this.y(node) + this.lanes.nodeHeight / 2 - 1];
    for (let place = 0; place < events.length; place++) {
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
    let [held, since, free] = [run.holdingAt(group, node, this.first - 1), run.leftOut > 0 ? run.at[0] : -Infinity, 0];
    const close = (until) => {
      if (held < 0) return;
      const [[x, width], name] = [this.extent(since, until), run.texts[role[held]]];
      this.ink('ink', 0.9);
      this.line([[x, y], [x + width, y]], { leader: 5, follower: 1 }[name] ?? 3, ['leader', 'follower'].includes(name) ? [] : [4, 3]);
      this.label(run.standing(held), x + 10, y - 13, name === 'leader' ? 'ink' : 'dim', width - 12, 'card');
    };
    const tell = (holding, x) => {
      if (commit[holding] > 0 && x >= free) free = x + (this.isDense ? 70 : 8) + this.label(`✓${commit[holding]}`, x + 8, y + 12, 'dim', Infinity, 'card');
    };
    tell(held, this.extent(since, since)[0]);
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
    for (let event = this.first; event < this.end; event++) {
      const [kind, send] = [run.kind[event], run.sendOf(event)];
      if (send >= 0) draw(send, event);
      else if (kind === KIND.send && !(run.fate[event] > 0 && run.fate[event] < this.end)) draw(event, run.fate[event]);
      else if (kind !== KIND.send && kind !== KIND.log && !isOfDisk(kind)) {
        const point = [this.x(run.at[event]), this.y(run.lane[event])];
        this.box('dim', usual, point[0] - 1.5, point[1] - 1.5, 3, 3);
        this.targets.push({ a: point, event });
      }
    }
  }

  drawLogMarks() {
    const { run } = this;
    for (const event of this.isDense ? [] : range(this.first, this.end).filter((own) => run.kind[own] === KIND.log)) {
      const [x, y] = [this.x(run.at[event]), this.y(run.lane[event]) - 14];
      if (this.room.isFree({ left: x - 3, top: y - 6, right: x + 4, bottom: y + 6 })) this.label('¶', x - 3, y, 'accent');
      this.targets.push({ a: [x, y], event });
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
    } else if (arrives) {
      this.head(a, b, width);
      if (run.fate[send] !== end) this.label('2×', b[0] + 3, b[1] - Math.sign(y - a[1]) * 9, type.colour);
    }
    this.targets.push({ a, b, event: end || send });
    if (b[0] >= this.gutter && a[0] <= this.width) this.arrows.push({ send, a, b });
  }

  // Returns the bars that it drew. Those that show the failure come last, so that they lie on top.
  drawOperations(inView) {
    const { run, lanes } = this;
    const { from, until, lane, outcome } = run.operations;
    const inkOf = (place) => (run.culprits.has(place) ? 'bad' : run.named.includes(place) ? 'accent' : 'dim');
    const bars = inView.map((place) => [place, inkOf(place), ...this.extent(from[place], until[place])]);
    return ['dim', 'accent', 'bad'].flatMap((ink) => bars.filter((bar) => bar[1] === ink)).flatMap(([place, ink, x, width]) => {
      if (this.isDense && ink === 'dim' && width <= 2) return [];
      const [y, height] = [this.y(lane[place]), lanes.folded.has(lane[place]) ? 6 : Math.min(16, lanes.clientHeight * 0.8)];
      const [top, bottom, isAnswered] = [y - height / 2, y + height / 2, outcome[place] === OUTCOME.answered];
      this.box('card', 1, x, top, width, height);
      this.box(ink, ink === 'bad' ? 1 : isAnswered ? 0.25 : 0.06, x, top, width, height);
      this.ink(ink);
      if (width > 4 || ink !== 'dim') this.line([[x, top], [x + width, top], [x + width, bottom], [x, bottom], [x, top]], 1, isAnswered ? [] : [3, 2]);
      const text = `${run.call(place)} → ${run.result(place)}`;
      const tip = () => `c${run.operations.process[place]} \`${text}\`: from ${run.time(from[place])} to ${run.time(until[place])}`;
      this.targets.push({ a: [x, y], b: [x + width, y], reach: height / 2, tip, operation: place });
      return [{ text, ink, x, y, width, height }];
    });
  }

  // The failing operation gets its label first, then its witnesses. The others take the room that is left.
  labelOperations(bars) {
    // A history has no message arrows, so its labels fit below the bars.
    const drop = !this.run.nodes && this.lanes.clientHeight >= 44 ? 19 : 0;
    this.labels = [];
    for (const { text, ink, x, y, width, height } of bars.reverse()) {
      if (ink === 'dim' && height <= 10) continue;
      const wanted = Math.min(this.pen.measureText(text).width, 360, this.width - this.gutter - 8);
      if (!drop && (ink === 'dim' || wanted <= width - 20)) {
        const covered = this.labels.filter((label) => label.y === y && label.right > x).map(({ left }) => left - x - 4);
        const drawn = this.label(text, x + 10, y, ink === 'bad' ? 'card' : 'ink', Math.min(width, ...covered) - 18);
        if (drawn > 0) this.labels.push({ text, ink, y, left: x + 10, right: x + 10 + drawn, isWhole: drawn >= wanted });
        continue;
      }
      const taken = this.labels.filter((label) => label.y === y);
      const roomAt = (left) => Math.min(this.width, ...taken.filter(({ right }) => right + 6 > left).map((label) => label.left - 6)) - left;
      const places = drop ? [x, x + width - wanted, ...taken.map(({ left }) => left - 7 - wanted).filter((left) => left < x)] : [x - wanted - 12, x + width + 12];
      const fitted = places.map((left) => clamp(left, this.gutter + 4, this.width - wanted - 2));
      const left = ink === 'dim' ? x : fitted.find((own) => roomAt(own) >= wanted && Math.abs(own - x) < wanted + width + 24) ?? fitted[0];
      const drawn = this.label(text, left, y + drop, ink, Math.min(roomAt(left), wanted), 'card');
      if (drawn > 0) this.labels.push({ text, ink, y, left, right: left + drawn, isWhole: drawn >= wanted });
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
    if (!this.isDense) for (const point of shown) this.dot(...point, 3.5);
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

  // Draws a numbered badge for each step of the story. One that would cover a label moves aside, with a line to its event.
  drawSteps(cursor) {
    const { story, at, lane } = this.run;
    const badges = story.flatMap((step, place) => {
      const anchor = [this.x(at[step.event]), this.y(lane[step.event])];
      // On a client's lane, raise the badge so that it does not hide the operation.
      const wanted = [anchor[0], anchor[1] - (lane[step.event] < this.run.nodes ? 0 : 17)];
      const point = anchor[0] >= this.gutter && anchor[0] <= this.width && this.room.takeNear(wanted, BADGE_RADIUS);
      return point ? [{ ...step, place, anchor, point }] : [];
    });
    this.ink('dim', 0.7);
    for (const { anchor, point } of badges) this.line([anchor, point]);
    this.pen.textAlign = 'center';
    for (const { event, breaks, suspect, sentence, place, point } of badges) {
      this.ink(suspect ? 'fault' : 'card');
      this.dot(...point, BADGE_RADIUS);
      this.ink(breaks ? 'bad' : event === cursor ? 'accent' : 'dim');
      this.dot(...point, BADGE_RADIUS - (suspect ? 2 : 1));
      this.ink('card');
      this.pen.fillText(place + 1, point[0], point[1] + 0.5);
      this.targets.push({ a: point, event, tip: () => sentence, pull: 8 });
    }
    this.pen.textAlign = 'start';
  }

  // Returns the send events of the messages that the steps tell.
  toldMessages() {
    const { run } = this;
    return run.story.map(({ event }) => (run.kind[event] === KIND.send ? event : run.sendOf(event))).filter((send) => send >= 0);
  }

  // Writes the words of messages beside their arrows, where there is room. Those of steps come first.
  labelArrows() {
    const { run, arrows, room } = this;
    const told = new Set(this.toldMessages());
    const others = arrows.length * ARROW_PIXELS_MIN < this.width ? arrows.filter(({ send }) => !told.has(send)) : [];
    const labelled = new Set();
    for (const { send, a, b } of [...arrows.filter(({ send }) => told.has(send)), ...others]) {
      const text = run.texts[run.text[send]];
      const width = clamp(this.pen.measureText(text).width, 24, 130);
      const beside = (share) => {
        const [x, y] = [0, 1].map((axis) => a[axis] + share * (b[axis] - a[axis]));
        return { left: x + 2, top: y - 6, right: x + width + 6, bottom: y + 6 };
      };
      const place = !labelled.has(send) && [0.5, 0.3, 0.7].map(beside).find((own) => room.isFree(own));
      if (place) this.label(text, place.left + 2, place.top + 6, told.has(send) ? 'ink' : 'dim', width, 'card');
      labelled.add(send);
    }
  }

  // Returns the hover or click target at a point, or null. A nearby line or dot wins over an area (a target with
  // `reach`).
  targetAt(x, y) {
    let [best, nearest] = [null, 6];
    for (const target of x < this.gutter ? [] : this.targets) {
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
