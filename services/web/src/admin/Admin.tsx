import { Lock } from "lucide-react";
import { Redirect, Route, Switch } from "wouter";
import { isManager, useMyRole, usePeople } from "../state/people";
import { Page } from "../ui/layout";
import { Empty, Loading } from "../ui/states";
import { AuditLog } from "./AuditLog";
import { Groups } from "./Groups";
import { Members } from "./Members";
import { Moderation } from "./Moderation";
import { Settings } from "./Settings";
import { SignInSettings } from "./SignInSettings";
import { Storage } from "./Storage";

/** The screens for owners and admins. The relay checks the role again on every request. */
export default function Admin() {
  const loaded = usePeople((people) => people.loaded);
  if (!isManager(useMyRole())) {
    return (
      <Page title="Admin">
        {loaded ? (
          <Empty icon={Lock} title="Admins only">
            Ask an owner for the admin role.
          </Empty>
        ) : (
          <Loading />
        )}
      </Page>
    );
  }
  return (
    <Switch>
      <Route path="/admin/members" component={Members} />
      <Route path="/admin/groups" component={Groups} />
      <Route path="/admin/moderation" component={Moderation} />
      <Route path="/admin/audit" component={AuditLog} />
      <Route path="/admin/storage" component={Storage} />
      <Route path="/admin/sign-in" component={SignInSettings} />
      <Route path="/admin/settings" component={Settings} />
      <Redirect to="/admin/members" replace />
    </Switch>
  );
}
