// The time axis that all rows share. A message takes a millisecond and an election a second, so by default every moment at which
// something happens gets the same room. `from` and `to` count those moments; in true time they are nanoseconds.

class Axis {
  constructor(run) {
    const moments = run.at.filter((_, event) => !isOfDisk(run.kind[event]) || event === run.length - 1);
    const named = run.named.flatMap((operation) => [run.operations.from[operation], run.operations.until[operation]]);
    this.moments = Float64Array.from([run.at[0], ...named, ...moments]).sort().filter((at, place, all) => at !== all[place - 1]);
    this.isEven = true;
  }

  position(at) {
    const { moments } = this;
    if (!this.isEven) return at;
    const place = countUpTo(moments, at) - 1;
    if (place < 0 || at > moments.at(-1)) return place + 0.5;
    return place + ((at - moments[place]) / (moments[place + 1] - moments[place]) || 0);
  }

  time(position) {
    const { moments } = this;
    if (!this.isEven) return position;
    const within = clamp(position, 0, moments.length - 1);
    const place = Math.floor(within);
    return moments[place] + ((within - place) * (moments[place + 1] - moments[place]) || 0);
  }

  get span() {
    return this.to - this.from;
  }

  // Where a time lies in the view, from 0 to 1; and the time at such a place.
  share(at) {
    return (this.position(at) - this.from) / this.span;
  }

  timeAt(share) {
    return this.time(this.from + share * this.span);
  }

  // Moves the view, but not far beyond what there is.
  set(from, span) {
    const [first, last] = [this.position(this.moments[0]), this.position(this.moments.at(-1))];
    const shown = Math.max(Math.min(span, (last - first) / 0.88), 4);
    this.from = clamp(from, first - shown * 0.04, last - shown * 0.92);
    this.to = this.from + shown;
  }

  show(from, until) {
    const span = (this.position(until) - this.position(from)) / 0.88;
    this.set(this.position(from) - span * 0.04, span);
  }

  // So many moments up to a time.
  showBefore(at, moments) {
    const last = Math.min(Math.max(countUpTo(this.moments, at) - 1, moments), this.moments.length - 1);
    this.show(this.moments[Math.max(last - moments, 0)], this.moments[last]);
  }

  centre(at) {
    this.set(this.position(at) - this.span / 2, this.span);
  }

  reveal(at) {
    if (Math.abs(this.share(at) - 0.5) > 0.48) this.centre(at);
  }

  zoom(factor, share) {
    this.set(this.from + share * this.span * (1 - factor), this.span * factor);
  }

  pan(share) {
    this.set(this.from + share * this.span, this.span);
  }

  toggle() {
    const [from, until] = [this.timeAt(0.04), this.timeAt(0.92)];
    this.isEven = !this.isEven;
    this.show(from, until);
  }
}
