export const credentialsHelper = logged(app, "credentialsHelper");
