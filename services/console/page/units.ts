/** Formats numbers, sizes and times for display. */
import { t } from './language.ts';

/** `85 µs`, `1.2 ms`, `3.4 s`, `12 min`, `5 h`, `3 d` */
export function duration(ms: number): string {
  if (ms < 0.9995) return `${Math.round(ms * 1_000)} µs`;
  if (ms < 999.5) return `${short(ms)} ms`;
  const seconds = ms / 1_000;
  if (seconds < 120) return `${short(seconds)} s`;
  if (seconds < 7_200) return `${Math.floor(seconds / 60)} ${t('min')}`;
  if (seconds < 172_800) return `${Math.floor(seconds / 3_600)} ${t('h')}`;
  return `${Math.floor(seconds / 86_400)} ${t('d')}`;
}

/** `512 B`, `3.2 MiB` */
export function size(bytes: number): string {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return power === 0 ? `${bytes} B` : `${short(bytes / 1024 ** power)} ${'KMGT'.charAt(power - 1)}iB`;
}

/** `1,234,567` */
export function count(n: number): string {
  return n.toLocaleString('en');
}

/** `16:20:01`, in the browser's time zone, from milliseconds since 1970. */
export function clock(atMs: number): string {
  return new Date(atMs).toLocaleTimeString('en-GB');
}

/** `2026-12-27 16:20:01`, in the browser's time zone. */
export function moment(atMs: number): string {
  return new Date(atMs).toLocaleString('sv');
}

function short(n: number): string {
  return n < 9.95 ? n.toFixed(1) : String(Math.round(n));
}

/** `4:05`, for a countdown. */
export function minutes(seconds: number): string {
  return `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')}`;
}

export function andMore(n: number): string {
  return t('and {n} more', { n: count(n) });
}
