// Answers that only one view needs.
import { useEffect, useRef, useState } from 'preact/hooks';
import { CanStop } from './api';
import { Live } from './live';

/** useAnswer asks for a path, and again when the key or the connection changes. Null: there is no answer yet. */
export function useAnswer<T>(live: Live, path: string | null, key: unknown): { data: T | null; error: string } {
  const [answer, setAnswer] = useState<{ path: string | null; data: T | null; error: string }>({ path, data: null, error: '' });
  const count = useRef({ asked: 0, shown: 0 }).current;
  useEffect(() => {
    if (!path) return;
    // An answer counts although the key has changed: in a busy cluster, it always has.
    const number = ++count.asked;
    const show = (data: T | null, error: string) => {
      if (number < count.shown) return;
      count.shown = number;
      setAnswer({ path, data, error });
    };
    live.call<T>(path).then((data) => show(data, ''), (e: Error) => show(null, e.message));
  }, [path, key, live.via.state]);
  return answer.path === path ? answer : { data: null, error: '' };
}

/** So often the leader is asked whether a node may stop: a service starts and ends without a log entry. */
const CAN_STOP_MS = 3000;

/** useCanStop asks the leader whether a node may be stopped. Null: do not ask. */
export function useCanStop(live: Live, node: string | null) {
  const path = node && `/v1/nodes/${encodeURIComponent(node)}/can-stop`;
  return useAnswer<CanStop>(live, path, `${live.overview?.status.revision} ${Math.floor(Date.now() / CAN_STOP_MS)}`);
}
