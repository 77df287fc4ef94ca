// The cursor in a run, and the controls that move it: keys, buttons and the pointer.

// Pixels per moment of the axis when the page opens. The view zooms out to the minimum if the whole story then fits.
const MOMENT_PIXELS = 12;
const MOMENT_PIXELS_MIN = 6;
// The first view also holds the steps that led to the likely cause, such as a write before its loss.
const STEPS_BEFORE_CAUSE = 6;

class Player {
  constructor(run) {
    this.run = run;
    this.axis = new Axis(run);
    this.diagram = new Diagram(run, this.axis);
    this.start = (run.blame ? run.story.at(-1) : run.story[0])?.event ?? 0;
    Object.assign(this, { cursor: this.start, past: null, group: 0 });
    this.commands = this.listCommands();
    this.element = this.build();
    this.listenToPointer();
  }

  // Each command has a key and a button.
  listCommands() {
    const { run, axis, diagram } = this;
    const isFolded = () => diagram.lanes.folded.size > 0;
    const zoom = (factor) => axis.zoom(factor, clamp(axis.share(run.at[this.cursor]), 0, 1));
    const steps = run.story.map(({ event }) => event);
    return [
      { key: 'ArrowLeft', name: '← Step', act: () => this.visit(run.latest(steps, this.cursor - 1)) },
      { key: 'ArrowRight', name: 'Step →', act: () => this.visit(steps[countUpTo(steps, this.cursor)]) },
      { key: ',', name: '‹ Event', act: () => this.visit(this.cursor - 1) },
      { key: '.', name: 'Event ›', act: () => this.visit(this.cursor + 1) },
      { key: 'f', name: run.blame ? 'Failure' : diagram.rates ? 'Overview' : 'Start', act: () => this.home() },
      { key: '+', name: 'Zoom in', act: () => zoom(0.5) },
      { key: '-', name: 'Zoom out', act: () => zoom(2) },
      { key: '0', name: 'All', act: () => axis.showAll() },
      run.nodes > 0 && { key: 'c', name: 'Causal past', isOn: () => this.past !== null, act: () => this.move(this.cursor, !this.past) },
      !run.countsSteps && { key: 't', name: 'True time', isOn: () => !axis.isEven, act: () => axis.toggle() },
      isFolded() && { key: 'l', name: 'All clients', isOn: () => !isFolded(), act: () => diagram.fold(!isFolded()) },
    ].filter(Boolean);
  }

  build() {
    const { run } = this;
    const after = (act) => (...given) => {
      act(...given);
      this.update();
    };
    for (const command of this.commands) {
      command.button = el('button', { click: after(command.act), title: `Key: ${command.key}`, 'aria-keyshortcuts': command.key }, command.name);
    }
    this.groups = run.groups > 1 && el('select', { 'aria-label': 'Replica group', change: after(({ target }) => (this.group = target.selectedIndex)) },
      range(0, run.groups).map((group) => el('option', {}, `group g${group}`)));
    const type = (it) => el('label', {},
      el('input', { type: 'checkbox', class: it.colour, checked: '', change: after(({ target }) => (it.isHidden = !target.checked)) }), it.name);
    const marks = [
      run.types.length > 0 && ['× lost', '⊥ cut off', '2× repeated', '┊ in flight'],
      run.holdings.commit.some((index) => index > 0) && '✓ commit index',
      run.disk.some((events) => events.length) && '▁╻ disk queue, flush',
      run.kind.includes(KIND.log) && '¶ log line',
      run.blame?.order.length > 0 && el('span', { class: 'good' }, '●─● longest linearization'),
    ];
    this.status = el('p', { id: 'status', role: 'status' });
    this.tip = el('div', { id: 'tip', hidden: '' });
    this.nodes = el('section', { id: 'nodes' });
    this.figures = el('section', { id: 'figures' });
    this.events = el('section', { id: 'events' });
    this.story = el('ol', { id: 'story' }, run.story.map((step, place) => storyItem(run, step, place, after((event) => this.visit(event)))));
    this.output = run.kind.includes(KIND.log) ? new OutputPanel(run, after((event) => this.visit(event))) : null;
    // The figure of a script's step says more than the table of nodes.
    const hasScenes = run.countsSteps && run.figures.length > 0;
    const window = `This page holds a window, from ${run.time(run.at[0], 3)} to ${run.time(run.at.at(-1), 3)}. It leaves out ${number(run.leftOut)} events.`
      + (run.summary.length > 0 ? ' The plots cover the whole run.' : '');
    return el('div', {},
      run.leftOut > 0 && el('p', { id: 'window', class: 'law bends' }, window),
      suspectsPanel(run, after((event) => this.visit(event))),
      run.blame?.cycle.length > 0 && cycleFigure([...run.culprits.values()], run.blame),
      el('div', { class: 'player' },
        el('div', {},
          el('div', { class: 'card' },
            el('div', { class: 'tools' }, this.commands.map(({ button }) => button), this.groups),
            el('div', { class: 'stage' }, this.diagram.canvas, this.tip),
            el('p', { class: 'legend' }, run.types.slice(0, 24).map(type), marks.flat().map((mark) => mark && el('span', {}, mark))),
            this.status),
          hasScenes ? this.figures : run.holdings.role.length > 0 && this.nodes,
          this.output?.element),
        el('section', { class: 'steps' }, el('div', { class: 'card' },
          el('h2', {}, run.blame ? 'How it came about' : 'Main steps'),
          this.story,
          run.story.some(({ bends }) => bends.length) && el('p', { class: 'legend' }, 'Correct runs have suspicious steps too.')))),
      run.named.length > 0 && operationsPanel(run, after((place) => this.visit(this.endOf(place)))),
      !hasScenes && this.figures,
      this.events,
      el('p', { class: 'dim' }, prose('Keys: `←` `→` steps, `,` `.` events, `[` `]` pan, `+` `-` `0` zoom, `c` causal past, `t` true time, `l` all clients, `f` first view. '
        + 'Drag to pan, Ctrl and wheel to zoom. Without true time, all moments at which something happens are evenly spaced.')));
  }

  // Returns an operation's return event, or else its invocation. Returns undefined if neither is on the page.
  endOf(operation) {
    const { kind, link } = this.run;
    const event = link.findLastIndex((own, place) => own === operation && (kind[place] === KIND.return || kind[place] === KIND.invoke));
    return event < 0 ? undefined : event;
  }

  move(event = this.cursor, withPast = this.past !== null) {
    this.openingStep = undefined;
    this.cursor = clamp(event, 0, this.run.length - 1);
    this.past = withPast ? this.run.causalPast(this.cursor) : null;
    this.group = this.run.groupOf(this.cursor) ?? this.group;
    if (this.groups) this.groups.selectedIndex = this.group;
    this.axis.reveal(this.run.at[this.cursor]);
  }

  // Moves to an event. If the view is too wide to show single events, zooms in on it.
  visit(event) {
    const { run, axis, diagram } = this;
    this.move(event);
    if (!diagram.isDense) return;
    axis.isEven = true;
    axis.showBefore(run.at[this.cursor], Math.round(diagram.width / MOMENT_PIXELS));
    axis.centre(run.at[this.cursor]);
  }

  // Moves to the failure, and shows as many earlier events as stay legible. A run without one is shown whole, to scale.
  home() {
    const { run, axis } = this;
    if (!run.blame && this.diagram.rates) {
      axis.isEven = false;
      axis.showAll();
      return this.move(this.start, false);
    }
    const [width, end] = [this.diagram.canvas.clientWidth, run.at[this.start]];
    const since = (at) => countUpTo(axis.moments, end) - countUpTo(axis.moments, at);
    const wishes = [since(run.at[run.story[0]?.event]), since(run.operations.from[run.named[0]])];
    const fits = wishes.find((moments, place) => moments * MOMENT_PIXELS_MIN <= width * (place + 1)) ?? 0;
    // A command's cause often lies long before its failure. The arrows of steps stay visible in a wide view.
    const cause = run.hasGuests && (run.story.find(({ suspect }) => suspect) ?? run.story[0]);
    const lead = cause ? since(run.at[run.story[Math.max(run.story.indexOf(cause) - STEPS_BEFORE_CAUSE, 0)].event]) : 0;
    axis.showBefore(end, Math.max(fits, lead, Math.round(width / MOMENT_PIXELS / (run.nodes && !run.hasGuests ? 1 : 3))));
    this.move(this.start, false);
    this.openingStep = cause?.suspect ? run.story.indexOf(cause) : undefined;
  }

  // Runs the command bound to a key. Returns false if there is none.
  press(key) {
    const pan = (share) => () => {
      this.axis.pan(share);
      this.move(countUpTo(this.run.at, this.axis.timeAt(0.5)) - 1);
    };
    const others = { '[': pan(-0.5), ']': pan(0.5), Escape: () => this.move(this.cursor, false) };
    const act = this.commands.find((command) => command.key === (key === '=' ? '+' : key))?.act ?? others[key];
    if (!act) return false;
    act();
    this.update();
    return true;
  }

  listenToPointer() {
    const { run, axis, diagram, tip } = this;
    let drag = null;
    fill(diagram.canvas, {
      pointerdown: ({ offsetX, pointerId }) => {
        drag = { x: offsetX, hasMoved: false };
        diagram.canvas.setPointerCapture(pointerId);
      },
      pointermove: ({ offsetX: x, offsetY: y }) => {
        this.hover(drag ? null : diagram.targetAt(x, y), x, y);
        if (!drag || (!drag.hasMoved && Math.abs(x - drag.x) < 4)) return;
        axis.pan(diagram.shareAt(drag.x) - diagram.shareAt(x));
        drag = { x, hasMoved: true };
        diagram.draw(this);
      },
      pointerup: ({ offsetX: x, offsetY: y }) => {
        if (drag && !drag.hasMoved) {
          const { operation, event = this.endOf(operation) } = diagram.targetAt(x, y) ?? {};
          const at = y < OVERVIEW ? diagram.shareAt(x) * run.end : axis.timeAt(diagram.shareAt(x));
          this.move(event ?? countUpTo(run.at, at) - 1, event !== undefined && run.nodes > 0);
        }
        drag = null;
        this.update();
      },
      pointercancel: () => (drag = null),
      pointerleave: () => (tip.hidden = true),
    }, []);
    diagram.canvas.addEventListener('wheel', (wheel) => {
      if (wheel.ctrlKey || wheel.metaKey) axis.zoom(2 ** clamp(wheel.deltaY / 100, -1, 1), diagram.shareAt(wheel.offsetX));
      else if (Math.abs(wheel.deltaX) > Math.abs(wheel.deltaY)) axis.pan(wheel.deltaX / diagram.width);
      else return;
      wheel.preventDefault();
      this.update();
    }, { passive: false });
  }

  hover(target, x, y) {
    const { run, tip, diagram } = this;
    tip.hidden = !target;
    if (!target) return;
    tip.replaceChildren(...prose(target.tip?.() ?? `${run.time(run.at[target.event])} ${run.describe(target.event)}`));
    tip.style.left = `${clamp(x - 40, 0, diagram.width - tip.offsetWidth)}px`;
    tip.style.top = `${y + 18}px`;
  }

  update() {
    const { run, cursor, past, diagram, story } = this;
    diagram.draw(this);
    for (const { button, isOn } of this.commands) if (isOn) button.setAttribute('aria-pressed', isOn());
    const step = run.story.findIndex(({ event }) => event === cursor);
    const before = past && run.lane.reduce((count, lane, event) => count + (event <= past[lane]), 0);
    this.status.replaceChildren(el('span', {},
      el('b', {}, step < 0 ? `${run.time(run.at[cursor])} ` : `Step ${step + 1} of ${run.story.length} `),
      prose(run.story[step]?.sentence ?? `${run.describe(cursor)}.`),
      past && ` Its causal past has ${number(before)} events.`,
      diagram.isDense && ` Zoom in or choose a step to see ${run.nodes ? 'messages' : 'all operations'}.`));
    this.nodes.replaceChildren(...nodesPanel(run, this.group, cursor));
    this.figures.replaceChildren(...figuresPanel(run, this.group, cursor));
    this.output?.follow(cursor);
    this.events.replaceChildren(...eventsPanel(run, cursor, past));
    [...story.children].forEach((item, place) => item.firstChild.setAttribute('aria-current', place === step && 'step'));
    // Scroll the story list by hand, because `scrollIntoView` would also scroll the page.
    const item = story.children[step];
    if (item) story.scrollTop = clamp(story.scrollTop, item.offsetTop + item.offsetHeight - story.clientHeight, item.offsetTop);
    if (this.openingStep !== undefined) story.scrollTop = story.children[this.openingStep].offsetTop - story.clientHeight / 3;
  }
}
