import { useEffect } from "react";
import { Kind } from "../relay/events";
import { reload, useApi } from "../relay/http";
import { subscribe } from "../relay/socket";

const route = "GET /moderation/reports";

/** Reloads the count, for example after a report was resolved. */
export const refreshOpenReports = () => reload(route);

/** Returns the number of open reports, up to 100. It requires a community admin. */
export function useOpenReportCount(): number {
  useEffect(() => {
    const close = subscribe({
      filters: [{ kinds: [Kind.Report], limit: 0 }],
      onEvent: refreshOpenReports,
      onStart: refreshOpenReports,
    });
    return () => void close();
  }, []);
  return (
    useApi(route, { query: { status: "open", limit: 100 } }, { revalidateOnMount: false }).data?.length ?? 0
  );
}
