// Characters that reorder or hide text, and that JSON may have unescaped. Joiners are part of ordinary spelling.
const HIDDEN = /[\u007f-\u009f\u00ad\u061c\u180e\u200b\u200e\u200f\u202a-\u202e\u2060-\u206f\ufeff\ufff9-\ufffb]/g;

/** Parses JSON of the API. Its strings show a direction override as \u202e, so that it cannot turn a sentence round. */
export function parse<T>(json: string): T {
  return JSON.parse(json.replace(HIDDEN, (c: string): string => '\\\\u' + c.charCodeAt(0).toString(16).padStart(4, '0'))) as T;
}
