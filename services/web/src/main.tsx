import "@fontsource-variable/inter";
import "@mantine/core/styles.layer.css";
import "@mantine/notifications/styles.layer.css";
import "./ui/ui.css";
import "./ui/accessibility.css";
import { MantineProvider } from "@mantine/core";
import { Notifications } from "@mantine/notifications";
import { setNonce } from "get-nonce";
import { createRoot } from "react-dom/client";
import { SWRConfig, type SWRConfiguration } from "swr";
import { Router } from "wouter";
import { useHashLocation } from "wouter/use-hash-location";
import { App } from "./App";
import { resumeSignIn } from "./account/company";
import { SignInAgain } from "./account/SignInAgain";
import { loadLanguage } from "./i18n";
import { dropStrayPush } from "./notifications/push";
import { startWorker } from "./notifications/worker";
import { isTransient } from "./relay/http";
import { backoffMs } from "./relay/retry";
import { me, restoreSession } from "./relay/session";
import { preconnect } from "./relay/socket";
import { Boundary } from "./ui/Boundary";
import { followCalendar } from "./ui/calendar";
import { Dialogs } from "./ui/Dialogs";
import { ignoreSecondClicks } from "./ui/doubleClick";
import { keepFocus } from "./ui/focus";
import { ignoreComposingKeys } from "./ui/keys";
import { createAppTheme, cssVariables, styleNonce } from "./ui/theme";
import { supportTranslation } from "./ui/translation";

const requests: SWRConfiguration = {
  dedupingInterval: 500,
  shouldRetryOnError: isTransient,
  onErrorRetry: (error, _key, _config, revalidate, options) =>
    setTimeout(revalidate, backoffMs(options.retryCount, error), options),
};

setNonce(styleNonce); // for the scroll lock of dialogs
supportTranslation();
ignoreComposingKeys();
ignoreSecondClicks();
keepFocus();
followCalendar();
loadLanguage().then(start);

function start() {
  restoreSession();
  const signingIn = resumeSignIn();
  if (me() && !signingIn) preconnect();
  signingIn?.result.catch(() => {}); // App shows the error, but may render only after the rejection
  startWorker();
  dropStrayPush().catch(console.warn);

  createRoot(document.getElementById("root") as HTMLElement).render(
    <MantineProvider
      theme={createAppTheme()}
      cssVariablesResolver={cssVariables}
      defaultColorScheme="auto"
      getStyleNonce={() => styleNonce}
    >
      <SWRConfig value={requests}>
        <Router hook={useHashLocation}>
          <Boundary>
            <SignInAgain />
            <Dialogs />
            <Notifications position="top-center" />
            <App signingIn={signingIn} />
          </Boundary>
        </Router>
      </SWRConfig>
    </MantineProvider>,
  );
}
