import { Button, Modal, Stack, Text } from "@mantine/core";
import { useEffect } from "react";
import { t } from "../i18n";
import { openSignInTab, useSignInPrompt } from "../relay/signInAgain";
import { postponeReloadWhile } from "../ui/reload";
import { useBackToClose } from "../ui/useBackToClose";

postponeReloadWhile(() => Boolean(useSignInPrompt.getState().finish));

const cancel = () => useSignInPrompt.getState().finish?.(false);

/** Keeps the Escape that cancels the prompt from also closing the dialog below it. */
function cancelOnEscape(event: KeyboardEvent) {
  if (event.key !== "Escape" || !useSignInPrompt.getState().finish) return;
  event.stopImmediatePropagation();
  cancel();
}

const statuses = () => ({
  asking: "",
  waiting: t("Sign in on the tab that has opened, and then return here."),
  blocked: t("Your browser has blocked the new tab. Allow pop-ups for this site, and try again."),
});

/**
 * Asks the user to sign in again. It is not one of the Dialogs, which would replace a dialog that holds the
 * user's form. Render it before them, so that it gets the Escape key first.
 */
export function SignInAgain() {
  const { step, finish } = useSignInPrompt();
  const status = statuses()[step];
  const opened = Boolean(finish);
  useBackToClose(opened, cancel);
  useEffect(() => {
    addEventListener("keydown", cancelOnEscape, { capture: true });
    return () => removeEventListener("keydown", cancelOnEscape, { capture: true });
  }, []);
  return (
    <Modal
      title={t("Confirm that it is you")}
      opened={opened}
      onClose={cancel}
      closeOnEscape={false} // cancelOnEscape does that
      closeOnClickOutside={false} // the click that returns to this window must not cancel
      returnFocus={false} // keepFocus does that
      withCloseButton={false}
      zIndex={350}
      centered
    >
      <Stack>
        <Text>
          {t(
            "This action needs a recent sign-in. Your company's sign-in page opens in a new tab. Once you have signed in, the action finishes here.",
          )}
        </Text>
        <div>
          <Button fullWidth data-autofocus onClick={openSignInTab}>
            {t("Sign in again")}
          </Button>
          <Text role="status" mt={status && "md"} data-tone={step === "blocked" ? "bad" : undefined}>
            {status}
          </Text>
        </div>
        <Button variant="default" onClick={cancel}>
          {t("Cancel")}
        </Button>
      </Stack>
    </Modal>
  );
}
