import { Menu, UnstyledButton, useComputedColorScheme, useMantineColorScheme } from "@mantine/core";
import { Bell, BotOff, ChevronsUpDown, KeyRound, LogOut, QrCode, SunMoon, UserPen } from "lucide-react";
import type { PropsWithChildren } from "react";
import { openNotificationSettings } from "../notifications";
import { forgetDevice } from "../notifications/push";
import { openPairing } from "../pairing";
import { signOut, useSession } from "../relay/session";
import { openDialog, openForm } from "../ui/actions";
import { KeyBackup } from "./KeyBackup";
import { openRevokeAgent } from "./revokeAgent";

export function confirmSignOut() {
  const { credentials } = useSession.getState();
  openForm({
    title: "Sign out?",
    body: (
      <>
        Your credentials, drafts and unsent messages will be erased from this browser.
        {credentials?.type === "key" && <KeyBackup secret={credentials.secret} />}
      </>
    ),
    submit: "Sign out",
    destructive: true,
    onSubmit: () => forgetDevice().then(signOut),
  });
}

/** The menu at the bottom of the sidebar. children is the content of its button. */
export function AccountMenu({ onEditProfile, children }: PropsWithChildren<{ onEditProfile?(): void }>) {
  const { credentials } = useSession();
  const { setColorScheme } = useMantineColorScheme();
  const otherScheme = useComputedColorScheme() === "dark" ? "light" : "dark";
  return (
    <Menu position="top" width="target">
      <Menu.Target>
        <UnstyledButton className="nav-item" title="Account">
          {children}
          <ChevronsUpDown />
        </UnstyledButton>
      </Menu.Target>
      <Menu.Dropdown>
        {onEditProfile && (
          <Menu.Item leftSection={<UserPen />} onClick={onEditProfile}>
            Edit profile
          </Menu.Item>
        )}
        {onEditProfile && (
          <Menu.Item leftSection={<Bell />} onClick={openNotificationSettings}>
            Notifications
          </Menu.Item>
        )}
        {onEditProfile && (
          <Menu.Item leftSection={<BotOff />} onClick={openRevokeAgent}>
            Revoke an agent
          </Menu.Item>
        )}
        {credentials?.type === "key" && (
          <Menu.Item
            leftSection={<KeyRound />}
            onClick={() => openDialog("Back up your key", <KeyBackup secret={credentials.secret} />)}
          >
            Back up key
          </Menu.Item>
        )}
        {onEditProfile && credentials?.type === "key" && (
          <Menu.Item leftSection={<QrCode />} onClick={() => openPairing(credentials.secret)}>
            Pair a device
          </Menu.Item>
        )}
        <Menu.Item leftSection={<SunMoon />} onClick={() => setColorScheme(otherScheme)}>
          Use {otherScheme} theme
        </Menu.Item>
        <Menu.Divider />
        <Menu.Item leftSection={<LogOut />} onClick={confirmSignOut}>
          Sign out
        </Menu.Item>
      </Menu.Dropdown>
    </Menu>
  );
}
