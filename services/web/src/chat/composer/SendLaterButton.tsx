import { Clock } from "lucide-react";
import { useEffect, useRef } from "react";
import { t } from "../../i18n";
import { script } from "../../relay/scripts";
import { IconButton, showError } from "../../ui/actions";
import type { Written } from "./scheduleDialogs";

const loadDialog = script(() => import("./scheduleDialogs"), "openSendLater");

/** Schedules the message that write returns, if any. */
export function SendLaterButton({ write }: { write(): Written | undefined }) {
  // While the dialog's script loads, the user can type more, or send the message.
  const latest = useRef<typeof write>(undefined);
  useEffect(() => {
    latest.current = write;
    return () => {
      latest.current = undefined;
    };
  });
  const open = () =>
    loadDialog().then(({ openSendLater }) => {
      const written = latest.current?.();
      if (written) openSendLater(written);
    }, showError);
  return <IconButton icon={Clock} label={t("Send later")} onClick={open} />;
}
