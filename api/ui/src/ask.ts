// Answers that only one view needs.
import { useEffect, useState } from 'preact/hooks';
import { CanStop } from './api';
import { Live } from './live';

/** useAnswer asks for a path, and again when the key changes. Null: there is no answer yet. */
export function useAnswer<T>(live: Live, path: string | null, key: unknown): { data: T | null; error: string } {
  const [answer, setAnswer] = useState<{ path: string | null; data: T | null; error: string }>({ path, data: null, error: '' });
  useEffect(() => {
    let current = true;
    if (path) {
      live.call<T>(path).then(
        (data) => current && setAnswer({ path, data, error: '' }),
        (e: Error) => current && setAnswer({ path, data: null, error: e.message }),
      );
    }
    return () => {
      current = false;
    };
  }, [path, key]);
  return answer.path === path ? answer : { data: null, error: '' };
}

/** So often the leader is asked whether a node may stop: a service starts and ends without a log entry. */
const CAN_STOP_MS = 3000;

/** useCanStop asks the leader whether a node may be stopped. Null: do not ask. */
export function useCanStop(live: Live, node: string | null) {
  const path = node && `/v1/nodes/${encodeURIComponent(node)}/can-stop`;
  return useAnswer<CanStop>(live, path, `${live.overview?.status.revision} ${Math.floor(Date.now() / CAN_STOP_MS)}`);
}
