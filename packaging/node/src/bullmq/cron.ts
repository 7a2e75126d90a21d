// Finds the first tick of a scheduler after its `startDate`. A node computes ticks only from the present.

import { unsupported } from "./unsupported.js";

const DAY_MS = 86_400_000;

/** Within this time, every day of the year falls on every weekday. */
const HORIZON_MS = 40 * 366 * DAY_MS;

const MONTHS = "jan feb mar apr may jun jul aug sep oct nov dec".split(" ");
const WEEKDAYS = "sun mon tue wed thu fri sat".split(" ");
const ALIASES: Record<string, string> = {
  "@hourly": "0 * * * *",
  "@daily": "0 0 * * *",
  "@weekly": "0 0 * * 0",
  "@monthly": "0 0 1 * *",
  "@yearly": "0 0 1 1 *",
};
const ITEM = /^(?:[*?]|(?<from>\d+)(?:-(?<to>\d+))?)(?:\/(?<step>[1-9]\d*))?$/;

/** The first time after `time` that matches `pattern` in `zone`, if there is one. Throws for `L`, `W` and `#`. */
export function tickAfter(pattern: string, zone: string, time: number): number | undefined {
  const stepOf = parse(pattern);
  const start = time - (time % 1000) + 1000;
  const offset = offsetOf(zone, start);
  // The search is in local time, written as UTC.
  for (let local = start + offset; local < start + HORIZON_MS;) {
    const step = stepOf(new Date(local));
    if (step === 0) return local - offsetOf(zone, local - offset);
    local += step - (local % step);
  }
  return undefined;
}

/** Returns a function that gives the milliseconds of the largest unit in which a date does not match, or 0. */
function parse(pattern: string): (date: Date) => number {
  const given = pattern.trim().toLowerCase();
  const fields = (ALIASES[given] ?? given)
    .replace(/(?<!sun)-sun/g, "-7")
    .replace(/[a-z]{3}/g, (name) => String(MONTHS.indexOf(name) + 1 || WEEKDAYS.indexOf(name)))
    .split(/\s+/);
  if (fields.length === 5) fields.unshift("0");
  if (fields.length !== 6 || !fields.every((field) => field.split(",").every((item) => ITEM.test(item)))) {
    throw unsupported(`a startDate with the pattern "${pattern}"`, "use numbers, names, lists, ranges and steps");
  }
  const [second, minute, hour, day, month, weekday] = fields as [string, string, string, string, string, string];
  const needsBoth = [day, weekday].some((field) => field === "*" || field === "?");
  return (date) => {
    const isDay = has(day, date.getUTCDate(), 1);
    const isWeekday = has(weekday, date.getUTCDay()) || has(weekday, date.getUTCDay() || 7);
    if (!has(month, date.getUTCMonth() + 1, 1) || !(needsBoth ? isDay && isWeekday : isDay || isWeekday)) return DAY_MS;
    if (!has(hour, date.getUTCHours())) return 3_600_000;
    if (!has(minute, date.getUTCMinutes())) return 60_000;
    return has(second, date.getUTCSeconds()) ? 0 : 1000;
  };
}

function has(field: string, value: number, least = 0): boolean {
  return field.split(",").some((item) => {
    const { from, to, step } = ITEM.exec(item)?.groups ?? {};
    const [first, last] = [Number(from ?? least), Number(to ?? (from && !step ? from : Infinity))];
    return value >= first && value <= last && (value - first) % Number(step ?? 1) === 0;
  });
}

/** The milliseconds by which the clocks of `zone` are ahead of UTC at `time`. */
function offsetOf(zone: string, time: number): number {
  const text = new Intl.DateTimeFormat("en", { timeZone: zone, timeZoneName: "longOffset" }).format(time);
  const [, sign = "+", hours = 0, minutes = 0] = /GMT([+-])(\d+):(\d+)/.exec(text) ?? [];
  return (sign === "-" ? -60_000 : 60_000) * (Number(hours) * 60 + Number(minutes));
}
