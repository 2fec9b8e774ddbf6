/** Many times as long as the repairs of a drill take. */
export const RESPITE_MS_MAX = 3000;
