import { lazy, Suspense } from "react";
import { useTurns } from "../state/turns";

const Work = lazy(() => import("./Work"));

export interface WorkProps {
  channel: string;
  thread: string;
  /** Shows only a link to the thread. */
  brief?: boolean;
}

/** Shows what agents are doing in a thread. Its script is loaded when the first of them starts. */
export function AgentWork(props: WorkProps) {
  return useTurns(props.thread).map((turn) => (
    <Suspense key={turn.agent}>
      <Work turn={turn} {...props} />
    </Suspense>
  ));
}
