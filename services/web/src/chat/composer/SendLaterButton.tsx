import { Clock } from "lucide-react";
import { t } from "../../i18n";
import { script } from "../../relay/scripts";
import { IconButton, showError } from "../../ui/actions";
import type { Written } from "./scheduleDialogs";

const loadDialog = script(() => import("./scheduleDialogs"), "openSendLater");

/** Schedules the message that write returns, if any. */
export function SendLaterButton({ write }: { write(): Written | undefined }) {
  const open = () => {
    const written = write();
    if (written) loadDialog().then(({ openSendLater }) => openSendLater(written), showError);
  };
  return <IconButton icon={Clock} label={t("Send later")} onClick={open} />;
}
