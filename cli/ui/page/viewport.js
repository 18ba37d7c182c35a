// The window through which the drawing is seen: fit, zoom and pan.
import { useImperativeHandle, useLayoutEffect, useRef, useState } from "./lib/hooks.js";
import { html } from "./common.js";

/**
 * @typedef {import("./places.js").Box} Box
 * @typedef {import("./places.js").Point} Point
 * @typedef {import("./places.js").Size} Size
 * @typedef {Point & {scale: number, isFitted?: boolean}} View its point is where the drawing has its origin
 * @typedef {{zoom: (factor: number) => void, fit: () => void}} Controls
 */

export const legibleScale = 0.7;
export const margin = 14;
export const zoomStep = 1.25;

const largestFit = 1.2;
const largestScale = 2.5;
const smallestScale = 0.05;
const slack = 4; // pixels that the pointer may move during a click

/** @type {Record<string, number[]>} */
const pans = { ArrowLeft: [60, 0], ArrowRight: [-60, 0], ArrowUp: [0, 60], ArrowDown: [0, -60] };
/** @type {Record<string, number>} */
const zooms = { "+": zoomStep, "=": zoomStep, "-": 1 / zoomStep };

/** @type {(box: Box, frame: Size, largest?: number) => View} */
function fitted(box, frame, largest = largestFit) {
  const scale = Math.min(largest, (frame.width - 2 * margin) / box.width, (frame.height - margin) / box.height);
  const x = frame.width / 2 - scale * (box.x + box.width / 2);
  const y = frame.height / 2 - scale * (box.y + box.height / 2);
  return { x, y, scale, isFitted: true };
}

/** @type {(view: View, factor: number, around: Point) => View} */
function zoomed(view, factor, around) {
  const scale = Math.min(largestScale, Math.max(smallestScale, view.scale * factor));
  const change = scale / view.scale;
  return { x: around.x - change * (around.x - view.x), y: around.y - change * (around.y - view.y), scale };
}

/** @type {(view: View, dx: number, dy: number) => View} */
const panned = ({ x, y, scale }, dx, dy) => ({ x: x + dx, y: y + dy, scale });

/** @type {(view: View, box: Box, frame: Size) => View} the nearest view that shows the box */
function revealing(view, box, frame) {
  const whole = fitted(box, frame, largestScale);
  if (whole.scale < view.scale - 0.001) return { ...whole, isFitted: false };

  /** @type {(begin: number, length: number, room: number) => number} */
  const shift = (begin, length, room) => Math.max(0, -begin) - Math.max(0, begin + length - room);
  const dx = shift(view.x + view.scale * box.x, view.scale * box.width, frame.width);
  const dy = shift(view.y + view.scale * box.y, view.scale * box.height, frame.height);
  return dx == 0 && dy == 0 ? view : panned(view, dx, dy);
}

/**
 * Shows a drawing. A view that nobody has moved follows the size of the frame, and the selection stays inside any view.
 * @param {{whole: Box, selection?: Box, controls: {current?: Controls}, children: unknown}} props
 */
export function Viewport({ whole, selection, controls, children }) {
  const element = useRef();
  const [view, setView] = useState({ x: 0, y: 0, scale: 1, isFitted: true });
  /** @type {(next: (view: View) => View) => void} */
  const change = setView;
  /** @type {() => DOMRect} */
  const frame = () => element.current.getBoundingClientRect();

  /** @type {Controls} */
  const own = {
    fit: () => change(() => fitted(whole, frame())),
    zoom: (factor) => change((v) => zoomed(v, factor, { x: frame().width / 2, y: frame().height / 2 })),
  };
  useImperativeHandle(controls, () => own);

  const reveal = (/** @type {Box | undefined} */ box) => box && change((v) => revealing(v, box, frame()));
  useLayoutEffect(() => void reveal(selection), [JSON.stringify(selection)]);

  const onResize = useRef();
  onResize.current = () => {
    change((v) => (v.isFitted ? fitted(whole, frame()) : v));
    reveal(selection);
  };
  useLayoutEffect(() => {
    onResize.current();
    const observer = new ResizeObserver(() => onResize.current());
    observer.observe(element.current);
    return () => observer.disconnect();
  }, []);

  /** @param {WheelEvent} e */
  const onWheel = (e) => {
    e.preventDefault();
    const pixels = e.deltaMode == WheelEvent.DOM_DELTA_PIXEL ? e.deltaY : 30 * e.deltaY;
    change((v) => zoomed(v, 0.998 ** pixels, { x: e.clientX - frame().x, y: e.clientY - frame().y }));
  };

  // The frame captures the pointer once it drags, so that no card takes the release for a click.
  const grip = useRef();
  /** @param {PointerEvent} e */
  const onPointerMove = (e) => {
    if (e.buttons != 1 || !grip.current) return;
    const dx = e.clientX - grip.current.clientX;
    const dy = e.clientY - grip.current.clientY;
    if (!element.current.hasPointerCapture(e.pointerId) && Math.hypot(dx, dy) < slack) return;

    element.current.setPointerCapture(e.pointerId);
    grip.current = e;
    change((v) => panned(v, dx, dy));
  };

  /** @param {KeyboardEvent} e */
  const onKeyDown = (e) => {
    if (e.ctrlKey || e.metaKey || e.altKey) return;
    if (e.key in pans) change((v) => panned(v, pans[e.key][0], pans[e.key][1]));
    else if (e.key in zooms) own.zoom(zooms[e.key]);
    else if (e.key == "0") own.fit();
    else return;
    e.preventDefault();
  };

  /** @param {{target: HTMLElement}} event */
  const onFocusIn = ({ target }) => {
    if (!target.matches("a:focus-visible")) return;
    const { x, y, width, height } = target.getBoundingClientRect();
    const { scale } = view;
    reveal({ x: (x - frame().x - view.x) / scale, y: (y - frame().y - view.y) / scale, width: width / scale, height: height / scale });
  };

  return html`<div ref=${element} class="viewport" role="group" aria-label="Map" tabindex="0"
    onWheel=${onWheel} onKeyDown=${onKeyDown} onfocusin=${onFocusIn} onDragStart=${(/** @type {Event} */ e) => e.preventDefault()}
    onPointerDown=${(/** @type {PointerEvent} */ e) => (grip.current = e)} onPointerUp=${() => (grip.current = undefined)} onPointerMove=${onPointerMove}>
    <div class="drawing" style=${{ transform: `translate(${view.x}px, ${view.y}px) scale(${view.scale})` }}>${children}</div>
  </div>`;
}
