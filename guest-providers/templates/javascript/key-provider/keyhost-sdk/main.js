export const keyProvider = logged(app, "keyProvider");
