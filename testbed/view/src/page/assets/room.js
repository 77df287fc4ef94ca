// The rectangles of the diagram that hold a text, so that markers and further labels can avoid them.

// The moves that a marker tries, the shortest first. A move along its lane counts less than one away from it.
// Of two equal moves, the one to the right keeps the steps in order.
const MOVES = range(-16, 17).flatMap((x) => range(-8, 9).map((y) => [10 * x, 6 * y]))
  .sort(([x0, y0], [x1, y1]) => Math.hypot(x0, 2 * y0) - Math.hypot(x1, 2 * y1) || x1 - x0);

class Room {
  // Each rectangle has the edges `left`, `top`, `right` and `bottom`.
  constructor(bounds) {
    this.bounds = bounds;
    this.taken = [];
  }

  take(rectangle) {
    this.taken.push(rectangle);
  }

  isFree({ left, top, right, bottom }) {
    const { bounds, taken } = this;
    return left >= bounds.left && right <= bounds.right && top >= bounds.top && bottom <= bounds.bottom
      && !taken.some((other) => other.left < right && left < other.right && other.top < bottom && top < other.bottom);
  }

  // Takes the free square that is nearest to a point, and returns its centre. Returns undefined if none is near.
  takeNear([x, y], radius) {
    const square = ([dx, dy]) => ({ left: x + dx - radius, top: y + dy - radius, right: x + dx + radius, bottom: y + dy + radius });
    const move = MOVES.find((own) => this.isFree(square(own)));
    if (!move) return undefined;
    this.take(square(move));
    return [x + move[0], y + move[1]];
  }
}
