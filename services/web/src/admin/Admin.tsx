import { Lock } from "lucide-react";
import { Link, Redirect, Route, Switch, useLocation } from "wouter";
import { t, tContext } from "../i18n";
import { isManager, useMyRole, usePeople } from "../state/people";
import { Page, PageTabs, reveal } from "../ui/layout";
import { Empty, Loading } from "../ui/states";
import { AuditLog } from "./AuditLog";
import { Bots } from "./Bots";
import { Groups } from "./Groups";
import { Members } from "./Members";
import { Moderation } from "./Moderation";
import { Settings } from "./Settings";
import { SignInSettings } from "./SignInSettings";
import { Storage } from "./Storage";
import { Webhooks } from "./Webhooks";

const screens = () => [
  { path: "/admin/members", label: t("Members"), component: Members },
  { path: "/admin/groups", label: t("Groups"), component: Groups },
  { path: "/admin/bots", label: t("Bots"), component: Bots },
  { path: "/admin/webhooks", label: t("Webhooks"), component: Webhooks },
  { path: "/admin/moderation", label: t("Moderation"), component: Moderation },
  { path: "/admin/audit", label: t("Audit log"), component: AuditLog },
  { path: "/admin/storage", label: t("Storage"), component: Storage },
  { path: "/admin/sign-in", label: t("Company sign-in"), component: SignInSettings },
  { path: "/admin/settings", label: t("Settings"), component: Settings },
];

function Tabs() {
  const [location] = useLocation();
  return (
    <div className="page-tabs">
      {screens().map(({ path, label }) => (
        <Link
          key={path}
          to={path}
          ref={path === location ? reveal : undefined}
          aria-current={path === location && "page"}
        >
          {label}
        </Link>
      ))}
    </div>
  );
}

/** The screens for owners and admins. The relay checks the role again on every request. */
export default function Admin() {
  const loaded = usePeople((people) => people.loaded);
  if (!isManager(useMyRole())) {
    return (
      <Page title={tContext("administration pages", "Admin")}>
        {loaded ? (
          <Empty icon={Lock} title={t("Admins only")}>
            {t("Ask an owner for the admin role.")}
          </Empty>
        ) : (
          <Loading />
        )}
      </Page>
    );
  }
  return (
    <PageTabs value={<Tabs />}>
      <Switch>
        {screens().map(({ path, component }) => (
          <Route key={path} path={path} component={component} />
        ))}
        <Redirect to="/admin/members" replace />
      </Switch>
    </PageTabs>
  );
}
