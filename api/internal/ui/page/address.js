// The address of a view is #page?name=value. It has all that the view shows, so it can be passed on.

const renamed = new Map([["shares", "queues"], ["share", "queue"]]);

export function here() {
  const [, page, query] = location.hash.match(/^#?([^?]*)\??(.*)$/s);
  return { page: renamed.get(page) ?? page, params: Object.fromEntries(new URLSearchParams(query)) };
}

/** "?a=1" for the values that are not empty. */
export function queryOf(params) {
  const text = String(new URLSearchParams(Object.entries(params).filter(([, v]) => v != null && v !== "")));
  return text && "?" + text;
}

/** The tenant that was chosen, or undefined for the caller's own. */
export const tenant = () => here().params.tenant;

export const to = (page, params) => "#" + page + queryOf({ tenant: tenant(), ...params });

/** The address of this view, with some values changed. */
export const changed = params => to(here().page, { ...here().params, ...params });
