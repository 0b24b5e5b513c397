import { useEffect } from "react";
import { Kind } from "../relay/events";
import { reload, useApi } from "../relay/http";
import { paced } from "../relay/pace";
import { subscribe } from "../relay/socket";
import { onSlowRefresh } from "../state/refresh";

const route = "GET /moderation/reports";

/** Reloads the count, for example after a report was resolved. */
export const refreshOpenReports = () => reload(route);

const reloads = paced(refreshOpenReports);

/** Returns the number of open reports, up to 100. It requires a community admin. */
export function useOpenReportCount(): number {
  useEffect(() => {
    const close = subscribe({
      filters: [{ kinds: [Kind.Report], limit: 0 }],
      onEvent: () => reloads.add(),
      onStart: refreshOpenReports,
    });
    const stop = onSlowRefresh(refreshOpenReports); // no event says that another admin has resolved one
    return () => {
      close();
      stop();
    };
  }, []);
  return (
    useApi(
      route,
      { query: { status: "open", limit: 100 } },
      { revalidateOnMount: false, revalidateOnFocus: false },
    ).data?.length ?? 0
  );
}
