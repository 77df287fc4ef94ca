// A timeline, decoded from the format of `columns.rs`. A holding is a replica's state: its role, epoch and log.
// Events, operations and holdings are identified by their indices in the columns.

const KIND = {
  send: 's', receive: 'r', lose: 'x', holds: 'h', disk: 'd', flush: 'f', done: 'q',
  invoke: 'i', return: 'o', down: 'c', up: 'u', log: 'l', timer: 't',
};
const OUTCOME = { open: -1, answered: 0, failed: 1, unknown: 2 };
const isOfDisk = (kind) => kind === KIND.disk || kind === KIND.flush || kind === KIND.done;

// A message's colour depends only on the name of its type, so that it is the same on all pages. The main messages of
// the built-in protocols share a colour by their purpose.
const TYPES_BY_COLOUR = [
  'append appendentries accept propose store put set post patch insert update write', // replication, and a client's writes
  'appendack appendok appended accepted prepareok ack stored', // its acknowledgement
  'vote promise support doviewchange ackepoch found', // votes
  'request get mget head select read', // a client's reads
  'requestvote prepare probe startviewchange notification query', // requests for votes
  'response ok',
  'snapshot installsnapshot snap part newstate', // state transfer
  'requestprevote prevote cepoch',
  'appendreject appendrejected nack refused outdated trunc', // refusals
  'commit decided learn inform',
  'snapshotack snapack pull getstate getsnapshot pong',
  'newleader startview ping',
].map((names) => names.split(' '));

function colourOfType(name) {
  const known = TYPES_BY_COLOUR.findIndex((names) => names.includes(name.toLowerCase().replace(/[-_]/g, '')));
  const hash = [...name].reduce((sum, letter) => (sum * 31 + letter.charCodeAt(0)) % 65521, 0);
  return `c${known < 0 ? hash % TYPES_BY_COLOUR.length : known}`;
}

function sums(differences) {
  const values = new Float64Array(differences);
  for (let place = 1; place < values.length; place++) values[place] += values[place - 1];
  return values;
}

class Run {
  constructor(data) {
    Object.assign(this, data, data.events);
    this.at = sums(this.at);
    this.length = this.at.length;
    for (const name of ['last', 'commit', 'written']) this.holdings[name] = sums(this.holdings[name]);
    this.operations.from = sums(this.operations.from);
    this.operations.until = this.operations.from.map((from, place) => from + this.operations.took[place]);
    this.culprits = new Map(this.blame?.culprits);
    this.named = [...this.culprits.keys(), ...(this.blame?.witnesses ?? [])].sort((one, other) => one - other);
    this.index();
    this.nameLanes();
  }

  index() {
    const { kind, lane, link } = this;
    const lists = () => range(0, this.nodes).map(() => []);
    // For each group and node: the events that change the replica's state, including crashes.
    this.changes = range(0, this.groups).map(lists);
    this.disk = lists();
    this.crashes = lists();
    // For each send: the event of the message's first arrival. If it never arrives, its last loss, or 0 if none.
    this.fate = new Int32Array(this.length);
    this.typeOfText = [];
    this.lanes = this.nodes;
    const types = new Map();
    const failure = this.blame ? countUpTo(this.at, this.blame.at) : Infinity;
    let holding = this.heldBefore.length;
    for (let event = 0; event < this.length; event++) {
      this.lanes = Math.max(this.lanes, lane[event] + 1);
      if (kind[event] === KIND.send) {
        this.lanes = Math.max(this.lanes, link[event] + 1);
        const text = this.text[event];
        if (!this.typeOfText[text]) {
          // A command's reply may begin with a value, which is no type. A status of HTTP is one.
          const pattern = this.hasGuests ? /^(\d{3}(?= [A-Z])|[A-Za-z]\w*(?=[ ;]|$)|)/ : /^(?:g\d+ )?([\w-]*)/;
          const name = pattern.exec(this.texts[text])[1] || 'other';
          if (!types.has(name)) types.set(name, { name, colour: colourOfType(name), count: 0 });
          this.typeOfText[text] = types.get(name);
        }
        // The legend lists the most frequent message types. Weight messages near the failure, so that they win.
        this.typeOfText[text].count += Math.abs(event - failure) < 300 ? this.length : 1;
      } else if (kind[event] === KIND.holds) {
        link[event] = holding++;
        this.changes[this.holdings.group[link[event]]][lane[event]].push(event);
      } else if (kind[event] === KIND.down) {
        this.crashes[lane[event]].push(event);
        for (const group of this.changes) group[lane[event]].push(event);
      } else if (isOfDisk(kind[event])) {
        this.disk[lane[event]].push(event);
      } else if (this.sendOf(event) >= 0 && !this.hasArrived(this.sendOf(event))) {
        this.fate[this.sendOf(event)] = event;
      }
    }
    this.types = [...types.values()].sort((one, other) => other.count - one.count);
  }

  nameLanes() {
    const { lane, process } = this.operations;
    this.lanes = lane.reduce((lanes, own) => Math.max(lanes, own + 1), this.lanes);
    const numbered = (own) => (own < this.nodes ? `n${own + 1}` : `c${own - this.nodes + 1}`);
    this.names = range(0, this.lanes).map((own) => this.nodeNames[own] ?? numbered(own));
    const first = [];
    lane.forEach((own, place) => {
      first[own] ??= process[place];
      this.names[own] = `c${first[own]}${first[own] === process[place] ? '' : '…'}`;
    });
  }

  // Returns the send event of a message's arrival or loss, or -1.
  sendOf(event) {
    const kind = this.kind[event];
    return (kind === KIND.receive || kind === KIND.lose) && this.link[event] > 0 ? event - this.link[event] : -1;
  }

  // Returns the replica group that an event concerns, or undefined. If the event names no group, tries the events
  // just before it that have the same lane and time.
  groupOf(event) {
    for (let own = event; this.groups > 1 && this.at[own] === this.at[event] && this.lane[own] === this.lane[event]; own--) {
      if (this.kind[own] === KIND.holds) return this.holdings.group[this.link[own]];
      const named = /^g(\d+) /.exec(this.texts[this.text[this.kind[own] === KIND.send ? own : this.sendOf(own)]]);
      if (named && named[1] < this.groups) return Number(named[1]);
    }
  }

  hasArrived(send) {
    return this.fate[send] > 0 && this.kind[this.fate[send]] === KIND.receive;
  }

  // Returns the last of the sorted `events` that is at or before `event`.
  latest(events, event) {
    return events[countUpTo(events, event) - 1];
  }

  // Returns the index of a replica's state just after `event`, or -1 if the node is down or has no state.
  holdingAt(group, node, event) {
    const change = this.latest(this.changes[group]?.[node] ?? [], event);
    if (change !== undefined) return this.kind[change] === KIND.holds ? this.link[change] : -1;
    if (this.isDown(node, 0)) return -1;
    return this.heldBefore.findIndex((own, place) => own === node && this.holdings.group[place] === group);
  }

  isDown(node, event) {
    const at = this.at[Math.max(event, 0)];
    return this.bands.some((band) => band.down && band.lanes[0] === node && band.from <= at && at < (band.until ?? Infinity));
  }

  standing(holding) {
    return `${this.texts[this.holdings.role[holding]]} ${this.texts[this.holdings.epoch[holding]]}`;
  }

  // Returns, for each lane, the last event in the causal past of `event` (Lamport's happened-before), or -1.
  causalPast(event) {
    const last = new Int32Array(this.lanes).fill(-1);
    const start = this.kind[event] === KIND.lose ? this.sendOf(event) : event;
    last[this.lane[start]] = start;
    for (let earlier = start; earlier >= 0; earlier--) {
      if (this.kind[earlier] !== KIND.receive || earlier > last[this.lane[earlier]]) continue;
      const send = this.sendOf(earlier);
      if (send >= 0) last[this.lane[send]] = Math.max(last[this.lane[send]], send);
    }
    return last;
  }

  time(at, digits = 6) {
    return this.countsSteps ? `tick ${Math.round(at)}` : `${((this.origin + at) / 1e9).toFixed(digits)} s`;
  }

  call(operation) {
    return this.culprits.get(operation) || this.texts[this.operations.text[operation]];
  }

  result(operation) {
    return this.texts[this.operations.result[operation]];
  }

  describe(event) {
    const [who, text, link] = [this.names[this.lane[event]] ?? '', this.texts[this.text[event]], this.link[event]];
    const send = this.sendOf(event);
    const message = send < 0 ? 'an earlier message' : `\`${this.texts[this.text[send]]}\` from ${this.names[this.lane[send]]}`;
    switch (this.kind[event]) {
      case KIND.send: return `${who} sends \`${text}\` to ${this.names[link]}`;
      case KIND.receive: return `${who} receives ${message}${send < 0 || this.fate[send] === event ? '' : ' again'}`;
      case KIND.lose: return `${message}${send < 0 ? '' : ` to ${this.names[this.link[send]]}`} is ${text}`;
      case KIND.invoke: return `c${this.operations.process[link]} calls \`${this.call(link)}\``;
      case KIND.return: return `c${this.operations.process[link]} gets \`${this.result(link)}\` for \`${this.call(link)}\``;
      case KIND.done: return `${who} has ${link} disk requests left`;
      case KIND.log: return `${who} logs \`${text}\``;
      case KIND.holds: {
        const { group, last, commit } = this.holdings;
        return `${who} is ${this.standing(link)}${this.groups > 1 ? ` of g${group[link]}` : ''}, log to ${last[link]}, commit ${commit[link]}`;
      }
      default: return `${who} ${text}`.trim();
    }
  }
}
